// SPDX-License-Identifier: Apache-2.0
// A scriptable HTTP server for tests, which can also misbehave. Each connection runs on its own thread.
#pragma once
#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "base/fd.h"
#include "http/testing/authority.h"

struct ssl_ctx_st;
struct ssl_st;

namespace drover::http::testing {

// The server's end of one connection.
class Peer {
 public:
    Peer(UniqueFd fd, ssl_ctx_st* tls);
    ~Peer();

    // Returns the next bytes received, or "" at EOF.
    std::string read();
    // Returns the next request with headers and body, or "" at EOF.
    std::string read_request();
    void write(std::string_view bytes);
    void answer(std::string_view body, std::string_view status = "200 OK", std::string_view headers = "");
    // Relays bytes in both directions to a local port, until either side closes.
    void relay(uint16_t port);
    void interrupt();

 private:
    const UniqueFd fd_;
    ssl_st* ssl_ = nullptr;
    bool good_ = true;
    std::string input_;
};

struct ServerOptions {
    std::string unix_socket;  // if empty, listens on a free port of 127.0.0.1
    std::optional<Certificate> tls;
    std::string client_ca;  // PEM; if set, clients need a certificate from this CA
};

class Server {
 public:
    using Options = ServerOptions;
    using Handler = std::function<void(Peer&)>;
    explicit Server(Handler handler, Options options = {});
    ~Server();  // closes all connections

    uint16_t port() const { return port_; }
    std::string url(std::string_view path = "/", std::string_view host = "127.0.0.1") const;
    int connections() const { return connections_; }  // total accepted

 private:
    void accept();

    const Handler handler_;
    const Options options_;
    ssl_ctx_st* tls_ = nullptr;
    uint16_t port_ = 0;
    UniqueFd listener_;
    std::atomic<int> connections_ = 0;
    std::mutex mutex_;
    std::list<std::unique_ptr<Peer>> peers_;
    std::list<std::thread> handler_threads_;
    std::thread thread_;
};

// Listens with a full backlog and never accepts, so connection attempts hang.
class UnresponsiveServer {
 public:
    UnresponsiveServer();
    uint16_t port() const { return port_; }

 private:
    uint16_t port_ = 0;
    UniqueFd listener_;
    std::list<UniqueFd> waiting_;
};

}  // namespace drover::http::testing
