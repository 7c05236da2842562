// SPDX-License-Identifier: Apache-2.0
// ClientAgent: the client half of a drover agent: plugin host, alloc and task runners, local store, link to
// the servers. Made by daemon/agent_main.cpp, once per process. It never talks HTTP and never reads
// configuration files.
//
// Threads: kIoThreads threads run one Asio io_context (every runner, the link and the store's queue are
// strands or timers on it); kBlockingThreads threads run what blocks (disk, SQLite, driver calls that have no
// asynchronous form); calls of CNI plugins have four (agent/network); gRPC has its own. Their number does not
// depend on the number of tasks.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/common/identity.h"
#include "base/fd.h"
#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}
namespace drover::http {
class Client;
}
namespace drover::model {
class MapValue;
class Node;
}  // namespace drover::model
namespace drover::ports {
class ClusterPort;
class NodePort;
class TaskSockets;
}  // namespace drover::ports

namespace drover::agent {

class ConsulClient;
class VaultClient;

// One `plugin "label" { args = [...] config { ... } }` block of the agent's configuration.
struct PluginBlock {
    std::string label;  // the driver's name or the file's
    std::vector<std::string> args;
    std::shared_ptr<const model::MapValue> config;  // null: no config block
    // Where its parts were written, for errors: path in the block ("" is the block) -> "agent.hcl:29,5-23".
    std::map<std::string, std::string> config_places = {};
};

struct ClientOptions {
    std::shared_ptr<const agentconfig::AgentConfig> config;  // complete: with defaults
    std::string data_dir;  // absolute; the configured one, or one made by -dev
    bool dev = false;  // nothing survives stop(): tasks, plugins and logd are stopped, directories removed
    // Of the client's state (identity.h), where data_dir was made by -dev, this one or one that was killed:
    // all in it may go.
    std::shared_ptr<UniqueFd> lock;

    // The node as fingerprinted and configured: Name, Datacenter, NodeClass, NodePool, Meta, Attributes,
    // Resources, NodeResources, ReservedResources, HTTPAddr, CgroupParent, NodeMaxAllocs... The agent fills
    // ID, SecretID, Drivers, the drivers' attributes, Status.
    std::shared_ptr<const model::Node> node;
    std::string intro_token;  // from the flag or the environment; may be empty

    std::string bundled_plugin_dir;  // P/lib/drover/plugins; its executables are always loaded
    std::string libexec_dir;         // P/libexec/drover: drover-shim, drover-logd
    std::vector<PluginBlock> plugins;
    std::vector<std::string> config_paths;  // configuration files and directories, to hide from tasks
    // By name; without "default", drover is the catalogue of services that name no other.
    std::map<std::string, std::shared_ptr<const ConsulClient>> consuls;
    std::map<std::string, std::shared_ptr<const VaultClient>> vaults;  // by the name that jobs have for it
    std::shared_ptr<ports::TaskSockets> sockets;                       // where tasks ask the API
    std::shared_ptr<const http::Client> peers;                         // asks the agents of other nodes
};

// What happens to what the agent runs: Orderly leaves all of it running, as a kill -9 does; Dev ends and
// removes it; Node ends it and keeps records and files, so that the next agent starts the tasks again, as
// after a reboot.
enum class StopKind { Orderly, Dev, Node };

class ClientAgent {
 public:
    // Opens the store, reattaches to plugins and tasks, and begins to register with the cluster in the
    // background (no server needs to be reachable). Errors: data_dir not usable, or in use by another agent;
    // a corrupt or newer state file is set aside with an error log line and is no error here. `cluster` must
    // outlive the agent.
    static Result<std::unique_ptr<ClientAgent>> start(ClientOptions options, ports::ClusterPort& cluster);

    ClientAgent(const ClientAgent&) = delete;
    ClientAgent& operator=(const ClientAgent&) = delete;
    ~ClientAgent();  // stop(Orderly) when nobody stopped it

    // Blocks until done: Orderly within about a second (pending updates are stored, not waited for); Dev and
    // Node within the tasks' kill timeouts. Idempotent. From any thread but the agent's own.
    void stop(StopKind kind);

    ports::NodePort& node_port();
    // As the servers know this node. Its secret is also the token of what the agent itself asks them.
    const Identity& identity() const;
    const std::string& node_id() const { return identity().node_id; }

    // The result of the latest registration or heartbeat.
    Status health() const;

    // SIGHUP: the parts that may change while running: meta and attributes of the node; plugins, of which
    // those are put in place anew whose executable or block has changed (their tasks go on).
    void reload(std::shared_ptr<const model::Node> node, std::string plugin_dir,
                std::vector<PluginBlock> plugins);

 private:
    class Impl;
    explicit ClientAgent(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::agent
