// SPDX-License-Identifier: Apache-2.0
#include "agent/remote/port_relay.h"

#include <sys/socket.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/write.hpp>

#include "agent/remote/session_handle.h"
#include "base/fd.h"
#include "base/strings.h"
#include "model/status.h"
#include "net/netns.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

using boost::asio::ip::tcp;
using boost::system::error_code;

constexpr timeval kConnectTime{.tv_sec = 5, .tv_usec = 0};

// After adopt(), all methods run on `strand`.
class PortRelay : public std::enable_shared_from_this<PortRelay> {
 public:
    explicit PortRelay(boost::asio::io_context& io) : strand(boost::asio::make_strand(io)), socket_(strand) {}

    Status adopt(UniqueFd connected, const tcp& protocol) {
        error_code error;
        socket_.assign(protocol, connected.get(), error);
        if (error) return Error(Code::Internal, error.message());
        connected.release();
        socket_.set_option(tcp::no_delay(true), error);
        receiving_ = sending_ = true;
        return {};
    }

    void read(SessionEnd::Reader done) {
        if (!receiving_) {
            end_.await(std::move(done));
            return end_when_closed();
        }
        socket_.async_read_some(boost::asio::buffer(buffer_),
                                [self = shared_from_this(), done = std::move(done)](
                                    error_code error, size_t size) { self->received(error, size, done); });
    }

    void write(ports::ExecInput input, std::function<void(Status)> done) {
        if (!sending_) return done(Error(Code::OutOfRange, "the connection is closed for writing"));
        input_ = std::move(input);
        boost::asio::async_write(socket_, boost::asio::buffer(input_.stdin_bytes),
                                 [self = shared_from_this(), done = std::move(done)](
                                     error_code error, size_t) { self->sent(error, done); });
    }

    void cancel() {
        error_code ignored;
        socket_.close(ignored);
        receiving_ = sending_ = false;
        end_.cancel();
    }

    boost::asio::strand<boost::asio::io_context::executor_type> strand;

 private:
    void received(error_code error, size_t size, const SessionEnd::Reader& done) {
        if (!error) return done(ports::ExecOutput{.stdout_bytes = std::string(buffer_.data(), size)});
        receiving_ = false;
        if (error == boost::asio::error::eof) return done(ports::ExecOutput{.stdout_closed = true});
        end_.set(Error(Code::Unavailable, error.message()));
        end_.await(done);
    }
    void sent(error_code error, const std::function<void(Status)>& done) {
        if (error || input_.stdin_closed) {
            error_code ignored;
            socket_.shutdown(tcp::socket::shutdown_send, ignored);
            sending_ = false;
            end_when_closed();
        }
        done(error ? Status(Error(Code::Unavailable, error.message())) : Status());
    }
    void end_when_closed() {
        if (!receiving_ && !sending_) end_.set({});
    }

    tcp::socket socket_;
    std::array<char, 32 << 10> buffer_{};
    ports::ExecInput input_;
    bool receiving_ = false, sending_ = false;
    SessionEnd end_;
};

Status connect_relay(PortRelay& relay, const std::string& address, uint16_t port) {
    error_code error;
    const tcp::endpoint endpoint(boost::asio::ip::make_address(address, error), port);
    if (error)
        return make_error(Code::FailedPrecondition, "the port's host address {:?} is not an IP address",
                          address);
    UniqueFd fd(::socket(endpoint.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (!fd || ::setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &kConnectTime, sizeof kConnectTime) != 0)
        return Error::from_errno("socket");
    const auto what = fmt::format("connect to {} port {}", address, port);
    while (::connect(fd.get(), endpoint.data(), static_cast<socklen_t>(endpoint.size())) != 0 &&
           errno != EISCONN) {
        if (errno == EINPROGRESS || errno == EALREADY) errno = ETIMEDOUT;
        if (errno != EINTR) return Error::from_errno(what);
    }
    return relay.adopt(std::move(fd), endpoint.protocol());
}

// Tries each address in order. If all fail, returns the first one's error.
Status connect_relay(PortRelay& relay, const PortTarget& target) {
    Status first = connect_relay(relay, target.addresses.at(0), target.port);
    for (size_t i = 1; !first && i < target.addresses.size(); ++i)
        if (connect_relay(relay, target.addresses[i], target.port)) return {};
    return first;
}

std::vector<model::PortMapping> allocated_ports(const model::Allocation& alloc) {
    const auto& given = alloc.allocated_resources();
    std::vector<model::PortMapping> all(given.shared().ports().begin(), given.shared().ports().end());
    for (const auto& [task, resources] : given.tasks())  // task-level network blocks
        for (const auto& network : resources.networks())
            for (const auto* list : {&network.reserved_ports(), &network.dynamic_ports()})
                for (const auto& port : *list) {
                    auto& one = all.emplace_back();
                    one.set_label(port.label());
                    one.set_value(port.value());
                    one.set_host_ip(network.ip());
                }
    return all;
}

bool has_microvm_task(const model::Allocation& alloc) {
    for (const auto& group : alloc.job().task_groups())
        for (const auto& task : group.tasks())
            if (group.name() == alloc.task_group() && task.driver() == "microvm") return true;
    return false;
}

}  // namespace

Result<PortTarget> find_port_target(const model::Allocation& alloc, const std::string& netns,
                                    const std::string& port) {
    // A guest has a loopback interface of its own, so only its published ports can be reached.
    if (!netns.empty() && has_microvm_task(alloc)) return find_port_target(alloc, "", port);
    const auto inside = [&](int64_t at) {
        return PortTarget{netns, {"127.0.0.1", "::1"}, static_cast<uint16_t>(at)};
    };
    // A notebook listens on loopback by default. A run on the host's network can reach that anyway.
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    const bool on_host =
        netns.empty() && group && std::ranges::all_of(group->tasks(), &model::Task::has_init);
    const auto on_node = [&](const model::PortMapping& given) {
        PortTarget target{"", {given.host_ip()}, static_cast<uint16_t>(given.value())};
        if (on_host) target = {"", {given.host_ip(), "127.0.0.1"}, target.port};
        return target;
    };
    const auto all = allocated_ports(alloc);
    for (const auto& given : all)
        if (given.label() == port)
            return netns.empty() ? on_node(given) : inside(given.to() > 0 ? given.to() : given.value());
    const int64_t number = parse_int(port).value_or(0);
    const bool is_number = number > 0 && number <= UINT16_MAX;
    if (is_number && !netns.empty()) return inside(number);
    std::vector<std::string> known;
    for (const auto& given : all) {
        if (is_number && (given.value() == number || given.to() == number)) return on_node(given);
        known.push_back(fmt::format("{} ({})", given.label(), given.value()));
    }
    if (!netns.empty()) known.emplace_back("1 to 65535 on its loopback");
    return make_error(Code::InvalidArgument, "the allocation has no port {:?}; it has {}", port,
                      known.empty() ? "none" : join(known, ", "));
}

Result<std::unique_ptr<ports::ExecSession>> relay_port(const PortTarget& target,
                                                       boost::asio::io_context& io) {
    auto relay = std::make_shared<PortRelay>(io);
    // Only the connect step has to run in the allocation's network namespace, because a socket stays in the
    // namespace in which it was created.
    const auto connect = [&] { return connect_relay(*relay, target); };
    DROVER_CHECK(target.netns.empty() ? connect() : net::run_in_netns(target.netns, connect));
    return session_of(std::move(relay));
}

std::unique_ptr<ports::ExecSession> empty_session(boost::asio::io_context& io) {
    return session_of(std::make_shared<PortRelay>(io));
}

}  // namespace drover::agent
