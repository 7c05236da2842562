// SPDX-License-Identifier: Apache-2.0
#include "api/server/http_server.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <thread>

#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>

#include "api/server/services.h"
#include "api/server/session.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/strings.h"
#include "http/connection.h"
#include "ports/task_sockets.h"

namespace drover::api {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;
using Acceptor = asio::basic_socket_acceptor<asio::generic::stream_protocol>;
using drover::http::Connection;
using drover::http::Stream;

constexpr std::string_view kUnixPeer = "@";
// Neither a Unix socket nor loopback, so TLS and all limits apply. All tunnels count as one client.
constexpr std::string_view kTunnelPeer = "tunnel";

struct BindAddress {
    asio::generic::stream_protocol::endpoint endpoint;
    std::string unix_path;
};

Result<BindAddress> parse_bind(const std::string& text) {
    if (starts_with(text, "unix://")) {
        std::string path = text.substr(7);
        if (path.empty() || path.size() >= sizeof(sockaddr_un::sun_path))
            return make_error(Code::InvalidArgument,
                              "HTTP address \"{}\": expected a socket path of 1 to {} bytes", text,
                              sizeof(sockaddr_un::sun_path) - 1);
        return BindAddress{asio::local::stream_protocol::endpoint(path), path};
    }
    auto colon = text.rfind(':');
    auto port = colon == std::string::npos ? std::nullopt : parse_uint(text.substr(colon + 1));
    std::string host = text.substr(0, colon == std::string::npos ? 0 : colon);
    if (host.size() > 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
    error_code error;
    auto ip = asio::ip::make_address(host, error);
    if (error && !host.empty()) {  // a name of this machine
        asio::io_context io;
        if (auto found = tcp::resolver(io).resolve(host, "", error); !error) ip = found.begin()->endpoint().address();
    }
    if (!port || *port > 65535 || error)
        return make_error(Code::InvalidArgument,
                          "HTTP address \"{}\": expected host:port, [IPv6]:port or unix:///path", text);
    return BindAddress{tcp::endpoint(ip, static_cast<uint16_t>(*port)), ""};
}

// A socket file left by a dead process would make bind fail; one that still answers is another's and stays.
void remove_stale_socket(const std::string& path) {
    struct stat info {};
    if (::lstat(path.c_str(), &info) != 0 || !S_ISSOCK(info.st_mode)) return;
    int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return;
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::copy(path.begin(), path.end(), address.sun_path);
    bool dead =
        ::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 && errno == ECONNREFUSED;
    ::close(fd);
    if (dead) ::unlink(path.c_str());
}

std::string address_text(int fd, bool remote) {
    sockaddr_storage storage{};
    socklen_t length = sizeof storage;
    auto* address = reinterpret_cast<sockaddr*>(&storage);
    if ((remote ? ::getpeername(fd, address, &length) : ::getsockname(fd, address, &length)) != 0) return "";
    if (storage.ss_family == AF_UNIX) return std::string(kUnixPeer);
    tcp::endpoint endpoint;
    if (length > endpoint.capacity()) return "";
    std::memcpy(endpoint.data(), &storage, length);
    endpoint.resize(length);
    auto host = endpoint.address().to_string();
    return endpoint.address().is_v6() ? fmt::format("[{}]:{}", host, endpoint.port())
                                      : fmt::format("{}:{}", host, endpoint.port());
}

}  // namespace

class HttpServer::Impl : public std::enable_shared_from_this<Impl> {
 public:
    ~Impl() { stop(); }

    Status listen(const std::vector<std::string>& bind);
    void serve(HttpOptions options);
    void serve_tunnel(UniqueFd socket);
    void stop();

    Status listen_on(const std::string& text);
    const Services& services() const { return *services_; }

    std::vector<std::string> addresses_;
    uint16_t port_ = 0;
    bool beyond_this_machine_ = false;

 private:
    struct Listener {  // all on the first loop
        Acceptor acceptor;
        asio::steady_timer retry;
        std::string unix_path;
    };

    void accept(Listener& listener);
    void accept_tasks();
    void accept_later(asio::steady_timer& timer, std::string_view why, std::function<void()> accept);
    void on_connection(UniqueFd fd, const std::string& remote, bool of_task = false);
    std::string too_many(const std::string& client) const;
    void forget(const SessionHandle* session, const std::string& client);

    // A thread and the connections that it serves, from their first byte to the last: two threads of one
    // io_context would wake one another at each event, and connections would need strands.
    struct Loop {
        asio::io_context io{1};
        asio::executor_work_guard<asio::io_context::executor_type> work = asio::make_work_guard(io);
        std::thread thread;
    };
    std::array<Loop, kIoThreads> loops_;  // destroyed last: sessions and timers belong to them
    size_t accepted_ = 0;
    std::optional<Services> services_;  // from serve() on
    std::deque<Listener> listeners_;
    // On the first loop too.
    std::optional<asio::posix::stream_descriptor> tasks_;
    asio::steady_timer tasks_retry_{loops_.front().io};
    std::mutex mutex_;
    std::map<const SessionHandle*, std::weak_ptr<SessionHandle>> sessions_;
    std::map<std::string, int> per_client_;
    size_t told_ = 0;  // sessions that are only there to say no
    std::atomic<bool> stopping_{false};
};

Status HttpServer::Impl::listen(const std::vector<std::string>& bind) {
    for (const auto& text : bind) DROVER_CHECK(listen_on(text));
    if (addresses_.empty()) return make_error(Code::InvalidArgument, "no address to listen on for HTTP");
    return {};
}

Status HttpServer::Impl::listen_on(const std::string& text) {
    DROVER_TRY(auto bind, parse_bind(text));
    if (!bind.unix_path.empty()) remove_stale_socket(bind.unix_path);
    auto& io = loops_.front().io;
    auto& listener = listeners_.emplace_back(Listener{Acceptor(io), asio::steady_timer(io), ""});
    auto& acceptor = listener.acceptor;
    auto failed = [&](const error_code& error) {
        auto code = error == asio::error::address_in_use ? Code::AlreadyExists : Code::Unavailable;
        return make_error(code, "listen on {} for HTTP: {}", text, error.message());
    };
    error_code error;
    if (acceptor.open(bind.endpoint.protocol(), error); error) return failed(error);
    ::fcntl(acceptor.native_handle(), F_SETFD, FD_CLOEXEC);
    acceptor.native_non_blocking(true, error);
    if (bind.unix_path.empty()) {  // what is accepted has these from here
        acceptor.set_option(asio::socket_base::reuse_address(true), error);
        acceptor.set_option(tcp::no_delay(true), error);
        drover::http::keep_alive(
            acceptor.native_handle());  // who vanished must not keep a query and its place
    }
    // `::` is for both families, whatever the host's default.
    if (bind.endpoint.protocol().family() == AF_INET6) acceptor.set_option(asio::ip::v6_only(false), error);
    // The socket file must never be open to others, not even for a moment.
    auto old_mask = bind.unix_path.empty() ? mode_t{0} : ::umask(0177);
    acceptor.bind(bind.endpoint, error);
    if (!bind.unix_path.empty()) ::umask(old_mask);
    if (error) return failed(error);
    listener.unix_path = bind.unix_path;
    if (acceptor.listen(asio::socket_base::max_listen_connections, error); error) return failed(error);
    if (!bind.unix_path.empty()) {
        addresses_.push_back(text);
        return {};
    }
    addresses_.push_back(address_text(acceptor.native_handle(), false));
    if (!is_loopback(addresses_.back())) beyond_this_machine_ = true;
    auto bound = parse_uint(addresses_.back().substr(addresses_.back().rfind(':') + 1));
    if (port_ == 0 && bound) port_ = static_cast<uint16_t>(*bound);
    return {};
}

void HttpServer::Impl::serve(HttpOptions options) {
    DROVER_ASSERT(options.cluster != nullptr && !services_);
    services_.emplace(std::move(options));
    for (auto& listener : listeners_) accept(listener);
    if (const auto& tasks = services_->options.tasks) {
        tasks_.emplace(loops_.front().io, ::fcntl(tasks->descriptor(), F_DUPFD_CLOEXEC, 0));
        accept_tasks();
    }
    for (auto& loop : loops_)
        loop.thread = std::thread([&loop] {
            // An exception destroys the handler that threw it, and so releases its request or connection.
            while (!contain("an HTTP connection", [&] { loop.io.run(); })) continue;
        });
}

void HttpServer::Impl::accept(Listener& listener) {
    listener.acceptor.async_wait(asio::socket_base::wait_read, [this, &listener](error_code error) {
        if (stopping_ || error) return;
        UniqueFd fd(
            ::accept4(listener.acceptor.native_handle(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
        const int number = errno;
        const bool short_of = number == EMFILE || number == ENFILE || number == ENOBUFS || number == ENOMEM;
        if (!fd && short_of)
            return accept_later(listener.retry, std::strerror(number),
                                [this, &listener] { accept(listener); });
        accept(listener);  // first, so that an exception cannot stop the listener
        if (!fd) return;
        const auto remote = address_text(fd.get(), true);
        on_connection(std::move(fd), remote);
    });
}

// Others may close theirs soon.
void HttpServer::Impl::accept_later(asio::steady_timer& timer, std::string_view why,
                                    std::function<void()> accept) {
    log::warn("http", "failed to accept a connection", {{"error", why}});
    timer.expires_after(std::chrono::milliseconds(100));
    timer.async_wait([this, accept = std::move(accept)](error_code error) {
        if (!error && !stopping_) accept();
    });
}

void HttpServer::Impl::accept_tasks() {
    tasks_->async_wait(asio::posix::stream_descriptor::wait_read, [this](error_code error) {
        if (stopping_ || error) return;
        auto visitor = services_->options.tasks->accept();
        if (!visitor)
            return accept_later(tasks_retry_, visitor.error().message(), [this] { accept_tasks(); });
        accept_tasks();
        if (*visitor)
            on_connection(std::move((*visitor)->connection), fmt::format("{}{}", kUnixPeer, (*visitor)->task),
                          true);
    });
}

void HttpServer::Impl::serve_tunnel(UniqueFd socket) {
    asio::post(loops_.front().io, [this, fd = std::move(socket)]() mutable {
        on_connection(std::move(fd), std::string(kTunnelPeer));
    });
}

void HttpServer::Impl::on_connection(UniqueFd fd, const std::string& remote, bool of_task) {
    auto& on = loops_[accepted_++ % loops_.size()].io;
    const auto client = remote.substr(0, remote.rfind(':'));
    std::unique_lock lock(mutex_);
    if (stopping_) return;  // stop() has closed those that were there before
    auto refusal = too_many(client);
    const bool refused = !refusal.empty();
    if (refused && told_ == kRefusedConnectionsMax) return;
    refused ? ++told_ : ++per_client_[client];
    ++services_->connections;
    auto handle = std::make_shared<const SessionHandle*>(nullptr);
    auto session = make_session(
        {.stream = Stream(on.get_executor(), Connection(drover::http::Socket(std::move(fd), nullptr))),
         .tls = starts_with(remote, kUnixPeer) || !services_->options.tls ? nullptr
                                                                          : services_->options.tls->context(),
         .remote = remote,
         .of_task = of_task,
         .refusal = std::move(refusal)},
        *services_, [this, client, refused, handle] { forget(*handle, refused ? "" : client); });
    *handle = session.get();
    sessions_[session.get()] = session;
    lock.unlock();
    session->start();
}

// What a client is told that must not have another connection; else nothing.
std::string HttpServer::Impl::too_many(const std::string& client) const {
    const auto& limits = services_->options.limits;
    if (const auto all = sessions_.size() - told_; all >= static_cast<size_t>(limits.connections_max))
        return fmt::format("this agent has reached its connection limit ({} open): try again later\n", all);
    const auto own = per_client_.find(client);
    if (client == kUnixPeer || limits.connections_per_client_max == 0 || own == per_client_.end() ||
        own->second < limits.connections_per_client_max)
        return "";
    return fmt::format(
        "{} has reached limits.http_max_conns_per_client ({} open): close or reuse connections\n", client,
        own->second);
}

void HttpServer::Impl::forget(const SessionHandle* session, const std::string& client) {
    {
        std::lock_guard lock(mutex_);
        sessions_.erase(session);
        if (client.empty())
            --told_;
        else if (--per_client_[client] <= 0)
            per_client_.erase(client);
    }
    std::lock_guard lock(services_->mutex);
    --services_->connections;
    services_->changed.notify_all();
}

void HttpServer::Impl::stop() {
    if (stopping_.exchange(true)) return;
    for (auto& listener : listeners_) {
        asio::post(listener.acceptor.get_executor(), [&listener] {
            error_code ignored;
            listener.acceptor.close(ignored);
            listener.retry.cancel();
        });
        if (!listener.unix_path.empty()) ::unlink(listener.unix_path.c_str());
    }
    if (tasks_)
        asio::post(loops_.front().io, [this] {
            error_code ignored;
            tasks_->close(ignored);
            tasks_retry_.cancel();
        });
    std::vector<std::shared_ptr<SessionHandle>> open;
    {
        std::lock_guard lock(mutex_);
        for (auto& [key, weak] : sessions_)
            if (auto session = weak.lock()) open.push_back(std::move(session));
    }
    for (auto& session : open) session->close();
    open.clear();
    if (services_) {
        // Sessions end on their strands, and one may take up a last request before that. Every call into the
        // ports has been cancelled by its session; each must come back before they may go away.
        std::unique_lock lock(services_->mutex);
        constexpr std::chrono::seconds kGrace{30};
        if (!services_->changed.wait_for(
                lock, kGrace, [this] { return services_->connections == 0 && services_->exchanges == 0; }))
            log::error("http", "requests are still running after cancellation",
                       {{"connections", services_->connections.load()}, {"requests", services_->exchanges}});
        lock.unlock();
        services_->readers.stop(ThreadPool::Queued::Drop);
        services_->streams.stop(ThreadPool::Queued::Drop);
        services_->blocking.stop(ThreadPool::Queued::Drop);
    }
    for (auto& loop : loops_) {
        loop.work.reset();
        loop.io.stop();
        if (loop.thread.joinable()) loop.thread.join();
    }
    // What is still queued holds sessions, and those refer to this object.
    for (auto& loop : loops_) {
        loop.io.restart();
        loop.io.poll();
    }
}

Result<std::unique_ptr<HttpServer>> HttpServer::listen(const std::vector<std::string>& bind) {
    auto impl = std::make_shared<Impl>();
    DROVER_CHECK(impl->listen(bind));
    return std::unique_ptr<HttpServer>(new HttpServer(std::move(impl)));
}

Status HttpServer::also_listen(const std::string& address) {
    return impl_->listen_on(address);
}

void HttpServer::serve(HttpOptions options) {
    impl_->serve(std::move(options));
}

void HttpServer::serve_tunnel(UniqueFd socket) {
    impl_->serve_tunnel(std::move(socket));
}

Result<std::unique_ptr<HttpServer>> HttpServer::start(HttpOptions options) {
    DROVER_TRY(auto server, listen(options.bind));
    server->serve(std::move(options));
    return server;
}

HttpServer::HttpServer(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
HttpServer::~HttpServer() {
    stop();
}
const std::vector<std::string>& HttpServer::addresses() const {
    return impl_->addresses_;
}
const Services& HttpServer::services() const {
    return impl_->services();
}

bool HttpServer::beyond_this_machine() const {
    return impl_->beyond_this_machine_;
}
uint16_t HttpServer::port() const {
    return impl_->port_;
}
void HttpServer::stop() {
    impl_->stop();
}

}  // namespace drover::api
