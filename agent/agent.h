// SPDX-License-Identifier: Apache-2.0
// ClientAgent: the client half of a drover agent: plugin host, alloc and task runners, local store, link to
// the servers. Made by daemon/agent_process.cpp, once per process. It never talks HTTP and never reads
// configuration files.
//
// Threads: kIoThreads threads run one Asio io_context (every runner, the link and the store's queue are
// strands or timers on it); kBlockingThreads threads run what blocks (disk, SQLite, driver calls that have no
// asynchronous form); calls of CNI plugins have four (agent/network); gRPC has its own. Their number does not
// depend on the number of tasks.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "agent/common/identity.h"
#include "agent/options.h"
#include "base/result.h"

namespace drover::ports {
class ClusterPort;
class NodePort;
}  // namespace drover::ports

namespace drover::agent {

class PluginHost;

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
    PluginHost& plugins();
    // As the servers know this node. Its secret is also the token of what the agent itself asks them.
    const Identity& identity() const;
    const std::string& node_id() const { return identity().node_id; }

    // Fails if the latest registration or heartbeat did, or if the state cannot be written.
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
