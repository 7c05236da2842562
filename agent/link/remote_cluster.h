// SPDX-License-Identifier: Apache-2.0
// RemoteCluster: ClusterPort over gRPC to the servers of a region (4647), for an agent that is not a
// server itself.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "ports/cluster_port.h"
#include "rpc/cluster_tls.h"

namespace drover::agent {

// All calls go to one server, chosen by chance, so that clients spread over the servers. When it cannot
// be reached, does not answer, shuts down, knows of no leader or is of another cluster, the next one is
// asked, and becomes the chosen one when it answers. Each few minutes the choice is made anew: a server that
// came back gets its share. When none answers, the call ends Unavailable "no server reachable (tried a:4647,
// b:4647): ...", or with what the last one said of the missing leader or the other cluster. Thread-safe.
// Destroying it ends open calls with Cancelled. The data of tunnels has a TCP connection of its own, so that
// it cannot delay heartbeats.
class RemoteCluster : public ports::ClusterPort {
 public:
    // `servers` are the configured addresses, as host:port. Calls fail while no server is known.
    static Result<std::unique_ptr<RemoteCluster>> create(
        std::vector<std::string> servers,
        std::shared_ptr<const ports::ClusterTls> tls = std::make_shared<ports::ClusterTls>(),
        std::string region = "global");
    ~RemoteCluster() override;

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel = nullptr) override;

    // What servers say of themselves, in place of what they said before; calls under way go on. The
    // configured ones are still asked when none of these answers: what servers advertise may not be
    // reachable from everywhere.
    void set_servers(std::vector<std::string> servers);
    // Replaces the addresses from auto-join, which are tried after all others.
    void set_discovered(std::vector<std::string> servers);
    // Replaces the configured addresses, and switches to the first new one.
    void set_configured(std::vector<std::string> servers);
    // Presents `lineage` with every call, so that servers from before a restore refuse it. Heartbeats replace
    // it, and call `save`.
    void track_lineage(std::string lineage, std::function<Status(const std::string&)> save);
    std::vector<std::string> servers() const;  // all that may be asked

 private:
    struct Impl;
    explicit RemoteCluster(std::shared_ptr<Impl> impl);
    std::shared_ptr<Impl> impl_;
};

}  // namespace drover::agent
