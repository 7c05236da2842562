// SPDX-License-Identifier: Apache-2.0
// HttpServer: the /v1 API of one agent. Started by daemon/agent_process.cpp with the ports to ask through. It
// owns its threads; listen() returns when every address is listening, stop() when every connection is closed
// and no callback of the ports will reach it any more. It never keeps state of its own: everything shown is
// asked for.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "api/routes/web_ui.h"
#include "api/server/limits.h"
#include "base/fd.h"
#include "base/result.h"
#include "http/tls_server.h"

namespace drover::agentconfig {
class AgentConfig;
}  // namespace drover::agentconfig
namespace drover::model {
class AgentHealthResponse;
}  // namespace drover::model
namespace drover::ports {
class ClusterPort;
class MembersPort;
class NodePort;
class TaskSockets;
}  // namespace drover::ports

namespace drover::api {

// What only the agent itself knows. Each may be empty; all are called from the server's threads and must be
// thread-safe and quick.
struct AgentHooks {
    std::function<std::shared_ptr<const agentconfig::AgentConfig>()> config;  // as of the last reload
    std::function<std::string()> config_json;  // the "config" object of /v1/agent/self, as JSON text
    std::function<void(model::AgentHealthResponse&)> health;  // absent parts are left out
    std::function<Status()> reload;                           // SIGHUP by HTTP
    std::function<Status()> shut_down_node;                   // SIGPWR by HTTP
    std::function<std::vector<std::string>()> servers;  // host:port of the servers that the client knows
    std::function<Status(const std::vector<std::string>&)> set_servers;  // replaces them; may block
    std::function<std::map<std::string, std::map<std::string, std::string>>()>
        stats;  // more sections of agent-info
    std::function<std::map<std::string, double>()> gauges;  // added to /v1/metrics for every caller
    std::function<bool()> memory_exhausted;
};

struct HttpLimits {
    uint64_t body_bytes_max = kBodyBytesMax;
    uint64_t request_bodies_bytes_max = kRequestBodiesBytesMax;    // further large requests wait
    uint64_t response_bodies_bytes_max = kResponseBodiesBytesMax;  // applies while memory is exhausted
    int connections_per_client_max = kConnectionsPerClientMax;  // 0: no limit
    int connections_max = kConnectionsMax;
    int64_t requests_per_client_max = 0;  // in a second; 0: no limit
    int64_t handshake_timeout_ms = kHandshakeTimeoutMs;
    int64_t header_timeout_ms = kHeaderTimeoutMs;
    int64_t idle_timeout_ms = kIdleTimeoutMs;
    int64_t body_timeout_ms = kBodyTimeoutMs;
    int64_t write_timeout_ms = kWriteTimeoutMs;
};

class AuditTrail;
class Exchange;
class ReverseTunnels;
struct Services;

struct HttpOptions {
    std::vector<std::string> bind;  // "127.0.0.1:4646", "[::1]:0", "unix:///run/drover/api.sock" (mode 0600)
    ports::ClusterPort* cluster = nullptr;  // must outlive the server
    ports::NodePort* node = nullptr;        // null when no client runs in this process
    ports::MembersPort* members = nullptr;  // null when no server runs in this process, or it has no gossip
    bool server = false;                    // `cluster` is a server in this process
    bool prometheus_metrics = false;        // /v1/metrics?format=prometheus is answered
    std::string upload_dir;                 // where large bodies go meanwhile; empty: that of temporary files
    std::shared_ptr<drover::http::TlsServer>
        tls;  // what is spoken at all addresses but unix sockets; null: plaintext
    // How the HTTP port of another agent of that region (empty: this one) is called where it speaks TLS.
    // Empty: it can't be.
    std::function<drover::http::TlsOptions(const std::string& region)> agents_tls;
    std::vector<std::string> allowed_hosts;  // for browsers (host_check.h); empty: any
    AuditTrail* audit = nullptr;             // null: none; must outlive the server
    ReverseTunnels* tunnels = nullptr;  // to nodes that cannot be dialled; if set, must outlive the server
    // Where tasks ask, always with a token; null: nowhere.
    std::shared_ptr<ports::TaskSockets> tasks;
    // Whether callers need a token while no server has said so yet.
    bool access_control = true;
    // What is served at /ui; empty: nothing. Must outlive the server.
    std::span<const PageFile> page;
    // Sources by directive ("img-src"), which replace those of the web UI's Content-Security-Policy.
    std::map<std::string, std::string> page_policy;
    AgentHooks agent;
    // Answers every request, in place of /v1; thread-safe, and does not throw.
    std::function<void(const std::shared_ptr<Exchange>&)> handler;
    std::map<std::string, std::string> response_headers;
    HttpLimits limits;
};

class HttpServer {
 public:
    // Takes the addresses, and answers nobody yet: who connects waits for serve(). So an agent can find out
    // that an address is taken before it starts anything. Unavailable or AlreadyExists with the address in
    // the text when it cannot listen; nothing is left open then.
    static Result<std::unique_ptr<HttpServer>> listen(const std::vector<std::string>& bind);
    Status also_listen(const std::string& address);                         // before serve()
    void serve(HttpOptions options);                                        // once
    static Result<std::unique_ptr<HttpServer>> start(HttpOptions options);  // both
    ~HttpServer();                                                          // stops

    // Serves a reverse tunnel as it would a TCP connection from another machine. Thread-safe; call it after
    // serve() and before stop().
    void serve_tunnel(UniqueFd socket);

    const Services& services() const;  // after serve()
    bool beyond_this_machine() const;  // others can reach it
    // As bound, "host:port" or "unix:///path", in the order of options.bind; port 0 has become the real one.
    const std::vector<std::string>& addresses() const;
    uint16_t port() const;  // of the first TCP address; 0 when there is none
    void stop();            // idempotent

 private:
    class Impl;
    explicit HttpServer(std::shared_ptr<Impl> impl);
    std::shared_ptr<Impl> impl_;
};

}  // namespace drover::api
