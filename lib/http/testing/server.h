// SPDX-License-Identifier: Apache-2.0
// A server for tests that does what it is told, also what no real one does. Each connection has a thread.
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

    // Bytes as they come; empty at the end.
    std::string read();
    // The next request, head and body; empty when there is none any more.
    std::string read_request();
    void write(std::string_view bytes);
    void answer(std::string_view body, std::string_view status = "200 OK", std::string_view headers = "");
    // Passes everything both ways between this and a server on this machine, until one of them ends.
    void relay(uint16_t port);
    void interrupt();

 private:
    const UniqueFd fd_;
    ssl_st* ssl_ = nullptr;
    bool good_ = true;
    std::string input_;
};

struct ServerOptions {
    std::string unix_socket;  // else a port of 127.0.0.1
    std::optional<Certificate> tls;
    std::string client_ca;  // PEM: who has no certificate by it is refused
};

class Server {
 public:
    using Options = ServerOptions;
    using Talk = std::function<void(Peer&)>;
    explicit Server(Talk talk, Options options = {});
    ~Server();  // ends all connections

    uint16_t port() const { return port_; }
    std::string url(std::string_view path = "/", std::string_view host = "127.0.0.1") const;
    int connections() const { return connections_; }  // so far

 private:
    void accept();

    const Talk talk_;
    const Options options_;
    ssl_ctx_st* tls_ = nullptr;
    uint16_t port_ = 0;
    UniqueFd listener_;
    std::atomic<int> connections_ = 0;
    std::mutex mutex_;
    std::list<std::unique_ptr<Peer>> peers_;
    std::list<std::thread> talks_;
    std::thread thread_;
};

// Listens, but never accepts, and has no room for another connection: who connects waits.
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
