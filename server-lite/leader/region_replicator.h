// SPDX-License-Identifier: Apache-2.0
// RegionCopy: what the authoritative region says holds here too: namespaces, quotas, policies, roles, auth
// methods, binding rules and global tokens. While that region cannot be asked, what was last heard holds.
// Tokens that were made for this region alone are left alone, and so are namespaces that it still needs.
#pragma once
#include <memory>
#include <mutex>

#include "proto/raft/command.pb.h"
#include "server-lite/leader/duty.h"
#include "server-lite/state/state.h"

namespace drover::cluster {
class ReplicationResponse;
}
namespace drover::ports {
class CancelToken;
}

namespace drover::server {

// What makes this state the same; pure. nullopt: tokens are missing here that were not sent again.
std::optional<std::vector<cmd::Command>> replication_commands(const State& state,
                                                              const cluster::ReplicationResponse& said);

class RegionReplicator final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void end() override;

 private:
    void ask(uint64_t since);  // an index there, 0: everything
    void take(uint64_t since, const cluster::ReplicationResponse& said);
    void write(std::shared_ptr<const std::vector<cmd::Command>> commands, size_t next, uint64_t since);
    void fail(const Error& error);

    std::mutex mutex_;
    bool over_ = false;
    std::shared_ptr<ports::CancelToken> question_;
    int64_t pause_ = 0;  // after the last failure
};

}  // namespace drover::server
