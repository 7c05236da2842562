// SPDX-License-Identifier: Apache-2.0
// Grants restarts within the stop budget, and records when the restarted allocations have recovered. A client
// or `job restart` requests permission (a "turn") for each. See docs/decisions/0017-rolling-restarts.md.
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

// Returns how long a restarted allocation that does not recover uses the budget.
int64_t recovery_deadline(const model::TaskGroup& group);

class RollingRestart final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    using Done = std::function<void(Result<cluster::TakeTurnResponse>)>;
    enum class Cause { Template, Operator };  // only a template change proceeds at its deadline
    // `waited` is how long the caller has been asking, if it knows.
    void take(const std::string& alloc_id, Cause cause, const Done& done, int64_t waited = 0);

 private:
    using RestartTimes = std::map<std::string, int64_t>;  // Unix ns, by allocation ID
    struct Decision {
        std::string held_by = {};  // an allocation that must become healthy first; empty for a grant
        std::string reason = {};
        int64_t restart_time = 0;     // to record with the grant; 0 if the restart holds no other back
        bool until_reported = false;  // the record only says that the allocation is about to stop serving
    };

    // Watches the groups whose restarts an earlier leader granted.
    void resume();
    // Clears the restart time of allocations that have recovered or passed the deadline, and moves it from
    // replaced allocations to their replacements. Repeats until none is left.
    void record_progress(const JobId& id, const std::string& name);

    // These need the mutex.
    void watch_group(const JobId& id, const std::string& name);
    bool is_down(const State& state, const model::TaskGroup& group, const AllocRecord& record,
                 int64_t now) const;
    RestartTimes unrecovered(const State& state, const model::Job& job, const model::TaskGroup& group,
                             int64_t now) const;
    Decision decide(const State& state, const model::Job& job, const model::TaskGroup& group,
                    const AllocRecord& record, Cause cause, int64_t caller_waited, int64_t now);

    std::mutex mutex_;
    struct Request {
        int64_t first, last;  // when it was made and last repeated, in monotonic time
    };
    std::map<std::string, Request> requests_;  // that have not been granted, by allocation ID
    struct Turn {
        int64_t settles_at;   // the monotonic time until which the allocation is unavailable
        uint64_t restarts;    // of its tasks, before this one
        bool until_reported;  // as in Decision
    };
    std::map<std::string, Turn> turns_;  // recently granted, by allocation ID
    // Task group -> allocation whose restart is granted but not yet committed.
    std::map<std::string, std::string> granting_;
    std::set<std::string> watched_;  // task groups for which record_progress() is scheduled
};

}  // namespace drover::server
