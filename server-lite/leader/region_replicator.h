// SPDX-License-Identifier: Apache-2.0
// Replicates namespaces, quotas, ACL policies, roles, auth methods, binding rules and global tokens from the
// authoritative region. The last copy stays in effect while that region is unreachable. Local tokens, and
// namespaces still in use here, are never removed.
#pragma once
#include <memory>
#include <mutex>

#include "base/backoff.h"
#include "ports/cluster_port.h"
#include "server-lite/leader/duty.h"

namespace drover::cluster {
class ReplicationResponse;
}

namespace drover::server {

// Returns the commands that make `state` match the authoritative region's response. Returns nullopt if the
// response lists an ACL token as unchanged but `state` lacks that token.
std::optional<std::vector<cmd::Command>> replication_commands(const State& state,
                                                              const cluster::ReplicationResponse& response);

class RegionReplicator final : public Duty {
 public:
    RegionReplicator(Term& term, const std::atomic<ports::ClusterPort*>& cluster)
        : Duty(term), cluster_(cluster) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    void end() override;

 private:
    void fetch(uint64_t since);  // `since` is an index in the source region; 0 fetches everything
    void on_response(uint64_t since, const cluster::ReplicationResponse& response);
    void write(std::shared_ptr<const std::vector<cmd::Command>> commands, size_t next, uint64_t since);
    void fail(const Error& error);

    const std::atomic<ports::ClusterPort*>& cluster_;  // null until the RPC router starts
    std::atomic<bool> started_ = false;
    std::mutex mutex_;
    bool ended_ = false;
    std::shared_ptr<ports::CancelToken> in_flight_;
    Backoff backoff_{kSecond, 30 * kSecond};
};

}  // namespace drover::server
