// SPDX-License-Identifier: Apache-2.0
// Raises the cluster's feature level once every known server supports it, and keeps commands above that level
// out of the log.
#pragma once
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "server-lite/leader/duty.h"
#include "server-lite/leader/health_monitor.h"
#include "server-lite/membership/members.h"

namespace drover::server {

class UpgradeWatcher final : public Duty {
 public:
    UpgradeWatcher(Term& term, const Membership& membership, const HealthMonitor& health)
        : Duty(term), membership_(membership), health_(health) {}
    void begin(const State& state) override;

    // Returns the error for a request that needs feature level `level`, which the cluster does not use yet.
    Error refusal(uint32_t level, const std::string& feature) const;
    // Removes a stopped server from the list of known servers in the state. Fails with NotFound if it is not
    // listed.
    void forget(const std::string& server_id, raft::Consensus::Done done);

 private:
    std::vector<cmd::KnownServer> servers(const State& state) const;
    void update();

    const Membership& membership_;
    const HealthMonitor& health_;
    std::string logged_blockers_;  // used only by update()
    // Held from reading the server list until the new list is proposed, because each command replaces the
    // whole list. Recursive, because a rejected proposal runs its callback synchronously.
    mutable std::recursive_mutex mutex_;
    std::set<std::string> removing_;  // IDs whose removal is proposed but not yet applied
};

// Fails if `command` needs a feature level that the cluster does not use yet.
Status check_feature_level(const State& current, const DutyRef<UpgradeWatcher>& current_upgrades,
                           const cmd::Command& command);

}  // namespace drover::server
