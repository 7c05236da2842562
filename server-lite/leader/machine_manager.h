// SPDX-License-Identifier: Apache-2.0
// Records which server each enrolled machine runs, and removes machines from the cluster.
#pragma once
#include "server-lite/leader/upgrade_watcher.h"

namespace drover::server {

// Returns the machine's member among `servers` (Membership::servers()), or null.
const model::AgentMember* member_of_machine(const State& state, const model::ServerMembers& servers,
                                            const cluster::Machine& machine);

class MachineManager final : public Duty {
 public:
    MachineManager(Term& term, const Membership& membership, const HealthMonitor& health,
                   UpgradeWatcher& upgrades)
        : Duty(term), membership_(membership), health_(health), upgrades_(upgrades) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override { begin(*effects.state); }

    // Runs on the worker pool. To remove itself, the leader hands over and fails with no_leader_error(), so
    // that the request is retried on its successor. Repeating an interrupted removal completes it.
    void remove(const cluster::Machine& machine, const std::string& request_id,
                const raft::Consensus::Done& done);

 private:
    void record_servers();
    Status check_remaining_servers(const std::string& server_id) const;
    void leave_log(const std::string& server_id, const raft::Consensus::Done& done);
    void revoke(const std::string& machine_id, const std::string& server_id, const std::string& request_id,
                const raft::Consensus::Done& done);

    const Membership& membership_;
    const HealthMonitor& health_;
    UpgradeWatcher& upgrades_;
    const int64_t elected_at_ = replica_.runtime.mono_now();
    bool started_ = false;
};

}  // namespace drover::server
