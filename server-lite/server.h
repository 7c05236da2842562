// SPDX-License-Identifier: Apache-2.0
// Server: one server of the cluster in this process: log, state, evaluation broker, scheduler workers, plan
// applier, heartbeats and the cluster RPC. Made by daemon/agent_process.cpp; everything else asks through
// port(). Never includes the agent: they meet at the cluster RPC.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "server-lite/options.h"

namespace drover::ports {
class ClusterPort;
class MembersPort;
}

namespace drover::server {

namespace gossip {
class Gossip;
}

// What a server knows of the things that a certificate renewal depends on. The agent renews when it changes.
struct ClusterView {
    bool healthy = false;
    uint32_t feature_level = 0;
    uint64_t ca_index = 0;
    uint64_t federation_index = 0;
    std::string ca_fingerprint;
    std::vector<std::string> live_servers;  // HTTP addresses in this region, including its own

    bool operator==(const ClusterView&) const = default;
};

class Server {
 public:
    // Opens and replays the log and starts working; a server alone leads when this returns. Errors name the
    // file or address they are about; a damaged log is DataLoss and the file is kept as it is.
    static Result<std::unique_ptr<Server>> start(ServerOptions options);
    ~Server();  // stops

    // Ends the workers, answers what waits with Cancelled, syncs and closes the log. Idempotent; blocks until
    // done.
    void stop();

    // Every rpc of proto/cluster/cluster.proto, answered in this process. Lives as long as the Server; after
    // stop() calls are answered with Cancelled.
    ports::ClusterPort& port();

    // Its fellow servers; null where it has no gossip. Until stop().
    ports::MembersPort* members();
    gossip::Gossip* gossip_pool();  // the same object
    // Tells them that it will not come back soon; before stop().
    void leave();

    // host:port of the RPC listener; empty without one.
    std::string rpc_address() const;

    // Fails if the server has no leader or does not apply the log.
    Status health() const;
    ClusterView cluster_view() const;
    std::vector<std::string> peer_addresses() const;  // the RPC addresses of the log's members
    // Fails unless the server is alone and holds nothing that a user wrote. Also valid after stop().
    Status check_unused() const;

 private:
    struct Impl;
    explicit Server(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::server
