// SPDX-License-Identifier: Apache-2.0
// `alloc port-forward`. Each connection gets its own thread and WebSocket, so that a slow or failed one does
// not affect the others.
#include <poll.h>
#include <sys/socket.h>

#include <atomic>
#include <thread>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/write.hpp>

#include "api/exec/exec_frames.h"
#include "base/fd.h"
#include "base/strings.h"
#include "cli/alloc/alloc_pick.h"
#include "cli/alloc/alloc_port_forward.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Each connection uses five file descriptors, so the total stays below the usual limit of 1024.
constexpr size_t kForwardedConnectionsMax = 128;

struct ForwardedPort {
    uint16_t local = 0;
    std::string remote;
    UniqueFd listener;
};

Result<ForwardedPort> parse_forwarded_port(const std::string& text) {
    const size_t colon = text.find(':');
    const auto remote = text.substr(colon + 1);
    const auto local =
        colon == std::string::npos ? parse_uint(text).value_or(0) : parse_uint(text.substr(0, colon));
    if (!local || *local > UINT16_MAX || remote.empty())
        return make_error(Code::InvalidArgument,
                          "expected [<local>:]<port> with numbers up to 65535, as in 8080:http, found {}",
                          quoted(text));
    return ForwardedPort{static_cast<uint16_t>(*local), remote, {}};
}

Status listen_for(ForwardedPort& port) {
    const auto what = fmt::format("listen on 127.0.0.1:{}", port.local);
    boost::asio::ip::tcp::endpoint at(boost::asio::ip::address_v4::loopback(), port.local);
    auto size = static_cast<socklen_t>(at.size());
    port.listener.reset(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    const int fd = port.listener.get(), yes = 1;
    if (fd < 0 || ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) != 0 ||
        ::bind(fd, at.data(), size) != 0 || ::listen(fd, SOMAXCONN) != 0 ||
        ::getsockname(fd, at.data(), &size) != 0)
        return Error::from_errno(what);
    port.local = at.port();
    return {};
}

// Reports a wrong port label or a missing capability at startup instead of on the first connection.
Status check_forwarded_port(api::Client& client, const std::string& alloc_id, const std::string& port) {
    boost::asio::io_context io;
    DROVER_TRY(const auto call, api::ExecCall::open(client, alloc_id, "port-forward",
                                                    {{"port", port}, {"check", "true"}}, io));
    return run_alloc_call(*call, io);
}

// Relays one TCP connection. Each direction has one chunk in flight and is closed independently.
class ForwardedConnection {
 public:
    Status run(UniqueFd accepted, const api::ClientOptions& options, const FindForwardTarget& find_target,
               const std::string& port) {
        boost::system::error_code error;
        socket_.assign(boost::asio::ip::tcp::v4(), accepted.get(), error);
        if (error) return Error(Code::Internal, error.message());
        accepted.release();
        socket_.set_option(boost::asio::ip::tcp::no_delay(true), error);
        // Close with a TCP reset on failure, so that a truncated response does not look complete.
        socket_.set_option(boost::asio::socket_base::linger(true, 0), error);
        DROVER_TRY(auto client, api::Client::create(options));
        DROVER_TRY(const auto alloc_id, find_target(client));
        DROVER_TRY(call_, api::ExecCall::open(client, alloc_id, "port-forward", {{"port", port}}, io_));
        read_local();
        DROVER_CHECK(
            run_alloc_call(*call_, io_, [this](const ports::ExecOutput& output) { write_local(output); }));
        socket_.set_option(boost::asio::socket_base::linger(false, 0), error);
        return {};
    }
    ~ForwardedConnection() {
        boost::system::error_code ignored;
        // Close the socket explicitly. Its destructor would clear SO_LINGER first, and a failed connection
        // would then end without a TCP reset.
        socket_.close(ignored);
    }

 private:
    void read_local() {
        socket_.async_read_some(
            boost::asio::buffer(up_), [this](boost::system::error_code error, size_t size) {
                if (error == boost::asio::error::eof) return call_->send({.stdin_closed = true}, nullptr);
                if (error) return io_.stop();
                call_->send({.stdin_bytes = std::string(up_.data(), size)}, [this] { read_local(); });
            });
    }
    void write_local(const ports::ExecOutput& output) {
        boost::system::error_code ignored;
        if (output.stdout_closed) socket_.shutdown(boost::asio::socket_base::shutdown_send, ignored);
        if (output.stdout_bytes.empty()) return;
        down_ = output.stdout_bytes;
        call_->hold();
        boost::asio::async_write(
            socket_, boost::asio::buffer(down_),
            [this](boost::system::error_code error, size_t) { error ? io_.stop() : call_->resume(); });
    }

    boost::asio::io_context io_;
    boost::asio::ip::tcp::socket socket_{io_};
    std::unique_ptr<api::ExecCall> call_;
    std::array<char, api::kExecPieceBytes> up_{};
    std::string down_;
};

// Accepts connections until a signal terminates the process.
[[noreturn]] void accept_forwarded(const Streams& io, const api::ClientOptions& options,
                                   const FindForwardTarget& find_target,
                                   const std::vector<ForwardedPort>& all) {
    std::atomic<size_t> open = 0;
    std::vector<pollfd> waits;
    for (const auto& port : all) waits.push_back({port.listener.get(), POLLIN, 0});
    for (;;) {
        ::poll(waits.data(), waits.size(), -1);
        for (const auto& port : all) {
            UniqueFd accepted(open < kForwardedConnectionsMax
                                  ? ::accept4(port.listener.get(), nullptr, nullptr, SOCK_CLOEXEC)
                                  : -1);
            if (!accepted) {
                // At the connection or descriptor limit, new connections wait in the listen backlog.
                if (open >= kForwardedConnectionsMax || errno != EAGAIN)
                    std::this_thread::sleep_for(std::chrono::milliseconds(20));
                continue;
            }
            ++open;
            std::thread([&, to = &port, accepted = std::move(accepted)]() mutable {
                const auto status =
                    ForwardedConnection().run(std::move(accepted), options, find_target, to->remote);
                if (!status)
                    io.error_line(fmt::format("Error forwarding a connection to port {}: {}", to->remote,
                                              status.error()),
                                  &status.error());
                --open;
            }).detach();
        }
    }
}

int alloc_port_forward(Invocation& in) {
    std::vector<ForwardedPort> all;
    for (size_t i = 1; i < in.args.size(); ++i) {
        auto port = parse_forwarded_port(in.args[i]);
        if (!port) return fail(in, "Error forwarding: {}", port.error());
        all.push_back(std::move(*port));
    }
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto alloc = pick_alloc_or_job(in, *client, in.args[0]);
    if (!alloc) return kExitError;
    for (auto& port : all) {
        auto ready = check_forwarded_port(*client, alloc->id(), port.remote);
        if (ready) ready = listen_for(port);
        if (!ready) return fail(in, "Error forwarding port {}: {}", port.remote, ready.error());
    }
    for (const auto& port : all)
        in.io.line(fmt::format("Forwarding 127.0.0.1:{} to port {} of allocation {}", port.local, port.remote,
                               quoted(limit_id(alloc->id(), id_length(in)))));
    accept_forwarded(
        in.io, client->options(), [&](api::Client&) { return alloc->id(); }, all);
}

}  // namespace

Status forward_in_background(const Streams& io, const api::ClientOptions& options, uint16_t local,
                             const std::string& label, FindForwardTarget find_target) {
    std::vector<ForwardedPort> all;
    DROVER_CHECK(listen_for(all.emplace_back(ForwardedPort{local, label, {}})));
    std::thread(accept_forwarded, io, options, std::move(find_target), std::move(all)).detach();
    return {};
}

std::vector<Command> alloc_port_forward_commands() {
    return {
        {.name = "alloc port-forward",
         .synopsis = "Forwards local ports to an allocation",
         .usage = "[options] <allocation> [<local>:]<port>...",
         .description =
             "Listens on 127.0.0.1 and forwards each TCP connection through the agents until interrupted. "
             "<port> is the label or number of one of the allocation's ports. If the allocation has its own "
             "network namespace, it can be any port on its loopback interface.\n\nWithout <local>, a port "
             "number is also used locally, and a label gets a free port. A <local> of 0 also picks a free "
             "port. Requires the alloc-exec capability.",
         .flags = {kByJob, kGroup, kVerbose},
         .args = {2, kUnlimitedArgs,
                  "This command takes an allocation and at least one port: <allocation> [<local>:]<port>..."},
         .run = alloc_port_forward},
    };
}

}  // namespace drover::cli
