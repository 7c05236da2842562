// SPDX-License-Identifier: Apache-2.0
// Staggers the restarts of a task group's allocations according to its update block. A client requests
// permission (a "turn") before it restarts one. See docs/decisions/0017-rolling-restarts.md.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>

#include "base/result.h"
#include "model/fwd.h"
#include "proto/cluster/restart.pb.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class RollingRestart final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    using Done = std::function<void(Result<cluster::TakeTurnResponse>)>;
    void take(const std::string& alloc_id, const Done& done);

 private:
    using RestartTimes = std::map<std::string, int64_t>;  // Unix ns, by allocation ID
    struct Decision {
        std::string held_by = {};  // an allocation that must become healthy first; empty for a grant
        int64_t restart_time = 0;  // to record with the grant; 0 if the restart holds no other back
    };

    // Watches the groups whose restarts an earlier leader granted.
    void resume();
    // Clears the restart time of allocations that have recovered or passed the deadline, and moves it from
    // replaced allocations to their replacements. Repeats until none is left.
    void record_progress(const JobId& id, const std::string& name);

    // These need the mutex.
    void watch_group(const JobId& id, const std::string& name);
    bool is_down(const State& state, const model::TaskGroup& group, const model::Allocation& alloc,
                 int64_t now) const;
    RestartTimes unrecovered(const State& state, const model::Job& job, const model::TaskGroup& group,
                             int64_t now) const;
    Decision decide(const State& state, const model::Job& job, const model::TaskGroup& group,
                    const model::Allocation& alloc, int64_t now) const;

    std::mutex mutex_;
    // For each recently restarted allocation, by ID: the monotonic time until which it is unavailable.
    std::map<std::string, int64_t> settling_;
    // Task group -> allocation whose restart is granted but not yet committed.
    std::map<std::string, std::string> granting_;
    std::set<std::string> watched_;  // task groups for which record_progress() is scheduled
};

}  // namespace drover::server
