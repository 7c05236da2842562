// SPDX-License-Identifier: Apache-2.0
// AgentProcess: server, client and HTTP API of one agent, started in that order (but HTTP takes its address
// before all) and stopped in the reverse one. Made by agent_main.cpp from a complete configuration; knows
// nothing of flags, files, signals or the banner.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"
#include "proto/agent/config.pb.h"
#include "server-lite/runtime/memory_budget.h"

namespace drover::model {
class Node;
}
namespace drover::server {
class JoinableServer;
struct ServerOptions;
}  // namespace drover::server
namespace drover::agent {
class ClientAgent;
class ConsulAdvertiser;
class ConsulClient;
class RemoteCluster;
class VaultClient;
enum class StopKind;
}  // namespace drover::agent
namespace drover::api {
class AuditTrail;
class HttpServer;
class MetricsExporter;
class ReverseTunnels;
}  // namespace drover::api
namespace drover::discovery {
class Discovery;
}
namespace drover::http {
class TlsServer;
}
namespace drover::ports {
class ClusterPort;
class ClusterTls;
class TaskSockets;
}  // namespace drover::ports

namespace drover::daemon {

class AutoJoiner;
class CertificateRenewer;
class PluginInstaller;

struct AgentSettings {
    agentconfig::AgentConfig config;  // merged, with addresses and advertise complete (host:port)
    std::vector<std::string> config_files;
    std::string intro_token;
    std::vector<std::string> config_paths;  // the values of -config
    bool dev = false;
    bool stop_tasks = false;  // stop the running tasks, then exit
    std::string data_dir;     // of config, or a temporary one
    // Locks a temporary data directory until it is removed. Otherwise null.
    std::shared_ptr<UniqueFd> client_lock;
};

class ExpiryMonitor;

class AgentProcess {
 public:
    // Everything is listening and the client is registering when it returns. On an error what was started is
    // stopped.
    static Result<std::unique_ptr<AgentProcess>> start(AgentSettings settings);
    ~AgentProcess();

    // Before stop() of an agent that leaves for good: drains the node when client.drain_on_shutdown says so;
    // see agent_leave.h.
    void leave(const std::function<bool(int64_t)>& interrupted_within);

    // Dev also removes the data directory.
    void stop(agent::StopKind kind);

    // SIGHUP with a configuration read again from these files: the certificates, the node's metadata,
    // plugin_dir and plugin blocks.
    Status reload(const agentconfig::AgentConfig& config, const std::vector<std::string>& files);

    std::string node_id() const;  // empty without a client

 private:
    AgentProcess();
    Status listen_for_http();
    bool is_open() const;  // to everybody who reaches it
    Status start_server();
    Status start_client();
    Status advertise_and_join();
    Status set_servers(std::vector<std::string> addresses);
    void start_plugin_installer();
    void start_renewal();
    void serve_http();
    void serve_discovery();
    Result<std::shared_ptr<const model::Node>> make_node() const;

    mutable std::mutex settings_mutex_;  // of what reload() changes and the API shows
    AgentSettings settings_;
    server::MemoryBudget memory_;
    std::shared_ptr<ports::ClusterTls> tls_;
    std::unique_ptr<ExpiryMonitor> expiry_;   // null without TLS
    std::shared_ptr<http::TlsServer> https_;  // null: HTTP has none
    std::unique_ptr<server::JoinableServer> server_;
    bool failover_ttl_configured_ = false;
    std::shared_ptr<const server::ServerOptions> server_options_;
    std::unique_ptr<CertificateRenewer> renewer_;  // null unless the certificate is from the cluster CA
    std::unique_ptr<agent::RemoteCluster> remote_;
    ports::ClusterPort* cluster_ = nullptr;
    std::shared_ptr<ports::TaskSockets> sockets_;  // by which tasks ask http_; null without a client
    std::unique_ptr<agent::ClientAgent> client_;
    std::unique_ptr<PluginInstaller> installer_;  // null without a client
    std::unique_ptr<api::AuditTrail> audit_;      // null when nothing is to be written down
    std::unique_ptr<api::ReverseTunnels> tunnels_;
    std::unique_ptr<api::HttpServer> http_;
    std::unique_ptr<api::MetricsExporter> exporter_;   // null without a metrics sink
    std::unique_ptr<discovery::Discovery> discovery_;  // null when the configuration has none
    std::map<std::string, std::shared_ptr<const agent::ConsulClient>> consuls_;  // the same
    std::map<std::string, std::shared_ptr<const agent::VaultClient>> vaults_;    // by name
    std::unique_ptr<AutoJoiner> joiner_;
    std::unique_ptr<agent::ConsulAdvertiser> advert_;
};

}  // namespace drover::daemon
