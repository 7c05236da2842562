// SPDX-License-Identifier: Apache-2.0
// Warns when a gang's member cannot connect to the port of rank 0, since its program would only hang. It
// delays and fails nothing.
#include <netinet/tcp.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"
#include "base/host_port.h"

namespace drover::agent {
namespace {

using boost::asio::ip::tcp;

constexpr std::chrono::seconds kConnectTimeout(5);
constexpr int kConnectAttempts = 3;  // rank 0 may not have published its port yet

class GangPortHook final : public LifecycleHook, public std::enable_shared_from_this<GangPortHook> {
 public:
    GangPortHook(TaskControl& control, tcp::endpoint leader)
        : control_(control),
          leader_(std::move(leader)),
          socket_(control.strand()),
          timer_(control.strand()) {}

    void running() override { connect(1); }
    void exited() override { finish(); }

 private:
    // Delays the handshake's last packet, and closes with a reset, so that the program on rank 0 does not
    // see this connection.
    bool open_socket() {
        boost::system::error_code error;
        socket_ = tcp::socket(control_.strand());
        socket_.open(leader_.protocol(), error);
        if (!error) socket_.set_option(tcp::socket::linger(true, 0), error);
        const int seconds = 1;
        return !error && ::setsockopt(socket_.native_handle(), IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds,
                                      sizeof seconds) == 0;
    }

    void connect(int attempt) {
        if (!open_socket()) return;
        watching_ = true;
        reason_ = "no response";
        socket_.async_connect(leader_, [weak = weak_from_this()](const boost::system::error_code& error) {
            const auto self = weak.lock();
            if (!self || error == boost::asio::error::operation_aborted) return;
            // A refusal comes from the node itself, so the port is open and the program does not listen yet.
            if (!error || error == boost::asio::error::connection_refused) return self->finish();
            self->reason_ = error.message();
        });
        timer_.expires_after(kConnectTimeout);
        timer_.async_wait([weak = weak_from_this(), attempt](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled && self->watching_) self->time_out(attempt);
        });
    }

    void time_out(int attempt) {
        if (attempt < kConnectAttempts) return connect(attempt + 1);
        finish();
        control_.emit_event(events::leader_unreachable(
            unix_now(), fmt::format("Cannot connect to rank 0 at {}: {}. Check that the firewall of its node "
                                    "allows connections from this node",
                                    join_host_port(leader_.address().to_string(), leader_.port()), reason_)));
    }

    void finish() {
        watching_ = false;
        timer_.cancel();
        socket_ = tcp::socket(control_.strand());
    }

    TaskControl& control_;
    const tcp::endpoint leader_;
    tcp::socket socket_;
    boost::asio::steady_timer timer_;
    bool watching_ = false;
    std::string reason_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_gang_port_hook(TaskControl& control) {
    const auto& context = *control.context();
    const auto& gang = context.alloc->gang();
    if (gang.rank() == 0 || gang.members().empty() || context.task->has_lifecycle()) return nullptr;
    const auto& leader = gang.members(0);
    boost::system::error_code invalid;
    const auto address = boost::asio::ip::make_address(leader.address(), invalid);
    if (invalid || leader.ports().empty()) return nullptr;
    // `drover submit` names the port that all members use. A job file's ports may be for anything.
    const auto port = leader.ports().size() == 1 ? leader.ports().begin() : leader.ports().find("rendezvous");
    if (port == leader.ports().end()) return nullptr;
    return std::make_shared<GangPortHook>(control,
                                          tcp::endpoint(address, static_cast<uint16_t>(port->second)));
}

}  // namespace drover::agent
