// SPDX-License-Identifier: Apache-2.0
// DeploymentWatcher: drives rollouts on the leader: more health makes an evaluation (the next batch), bad
// health lets failed allocations be replaced or fails the deployment, no progress in time fails it, a failed
// one may roll the job back. Healthy canaries are promoted where auto_promote says so. Remembers only what it
// has already acted on; the rest is in the state.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "server-lite/leader/duty.h"
#include "server-lite/runtime/suspend_detector.h"

namespace drover::server {

class DeploymentWatcher final : public Duty {
 public:
    DeploymentWatcher(Term& term, SuspendDetector& awake) : Duty(term), awake_(awake) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // On the pool: after something about the deployment changed, and when its progress is due.
    void look(const std::string& deployment_id);

 private:
    void overdue(const std::string& deployment_id);
    // Evaluates the job when the stop budget allows a step. A check, a restart or time alone can free it.
    void watch_budget(const std::string& id);
    struct CapacityWait {
        bool lasts = false;
        int64_t seen_at = 0;  // when it was last seen, or first seen to have ended
    };
    struct Seen {
        int64_t healthy = -1;
        std::set<std::string> rescheduled;  // unhealthy allocations that may be replaced
        uint64_t timer = 0;
        bool failing = false;
        bool promoting = false;
        std::map<std::string, CapacityWait> capacity_waits;  // by group
        std::map<std::string, int64_t>
            offered_steps;  // by group: its placements when watch_budget() evaluated it
    };
    // `group`: whose fault it is.
    void fail(const State& state, const model::Deployment& deployment, std::string description,
              std::string_view group);
    void write(cmd::Command command, std::string_view what, const std::string& deployment_id);
    void forget(const std::string& deployment_id);  // under the lock
    // Returns when the group fails unless it makes progress, or INT64_MAX.
    int64_t due_at(const State& state, const model::Deployment& deployment, const std::string& name,
                   Seen& seen);
    void arm(const State& state, const model::Deployment& deployment, Seen& seen);

    SuspendDetector& awake_;
    std::mutex mutex_;
    std::map<std::string, Seen> seen_;
    std::set<std::string> watched_;  // deployments for which watch_budget() is scheduled
};

// What ends the deployment as failed and, when the group whose fault it is has auto_revert, rolls the job
// back. Without one, any group that has it is enough.
cmd::DeploymentUpdate failure_of(const Replica& replica, const State& state,
                                 const model::Deployment& deployment, std::string description,
                                 std::string_view of_group = "");

}  // namespace drover::server
