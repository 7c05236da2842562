// SPDX-License-Identifier: Apache-2.0
// The reconciler: what a service or batch job wants against what it has, as lists of what to do. Knows no
// nodes' room: the generic scheduler places. Pure.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "model/endings.h"
#include "server-lite/scheduler/reconcile/rollout.h"

namespace drover::server {

inline constexpr int64_t kRescheduleWindow = kSecond;  // what is due this soon is due now
inline constexpr std::string_view kTriggerRescheduleDelay = "alloc-reschedule";

struct StopWish {
    AllocPtr alloc;
    model::StopReason reason;
    std::string client_status;  // "lost" or empty
};

struct PlaceWish {
    std::string name;
    const model::TaskGroup* group = nullptr;
    AllocPtr previous;             // replaced, or none
    std::optional<StopWish> stop;  // goes with it: withdrawn when there is no room
    bool reschedule = false;       // adds to the tracker
    bool in_stead = false;  // an update whose turn comes now only if another of the group finds no room
    bool canary = false;
    JobPtr earlier = nullptr;  // the version to run, which `group` belongs to; null for the current one
    // An update is placed only while the plan has fewer updates of its group. Those that fit nowhere thus do
    // not hold up the others.
    int64_t updates_max = INT64_MAX;
    bool resumes = false;  // its gang was shut down, and its files are on the node of `previous`
    std::set<int64_t> excused_reschedules = {};  // not inherited from `previous`; see gang_incident.h
};

struct LaterWish {   // an allocation is to be looked at again: after its delay, or when its node is given up
    AllocPtr alloc;  // null if the evaluation is for a whole gang
    int64_t at = 0;  // unix ns
    std::string_view trigger = kTriggerRescheduleDelay;
};
// Whether no evaluation is going to come back to it. The one that was to may have been dropped for a newer
// one, or is about to be: one that is due waits only for the job's turn.
bool lacks_follow_up(const State& state, const model::Allocation& alloc, int64_t now);

struct ReconcileInput {
    const State& state;
    const model::Evaluation& eval;
    JobPtr job;                // null: gone
    DeploymentPtr deployment;  // the latest one
    int64_t now = 0;
    // Hears of each allocation that is stopped, before `staying` is asked.
    std::function<void(const AllocRecord&)> leaves;
    // Which of the group's allocations may stay where they are under the new version.
    std::function<AllocSet(const model::TaskGroup&, const std::vector<AllocPtr>&)> staying;
};

struct Reconciled {
    std::vector<StopWish> stop;
    std::vector<PlaceWish> place;
    std::vector<AllocPtr> in_place;  // to the new version, where they are
    std::vector<LaterWish> later;
    std::vector<AllocPtr> disconnected;  // become unknown
    std::vector<AllocPtr> reconnected;   // were replaced, and stay after all
    std::map<std::string, model::DesiredUpdates> desired;
    std::map<std::string, int64_t> deferred;  // by group: placements that wait for max_concurrent
    std::map<std::string, int64_t> held;      // by group: placements that wait for `job release`
    DeploymentPlan deployment;
};

Reconciled reconcile(const ReconcileInput& input, Seeded& seeded);

// Adds the destructive updates that may happen now. `placed` other allocations are placed too. They have yet
// to become healthy, so that many updates happen only if those find no room.
void plan_updates(const ReconcileInput& input, Rollout& rollout, const model::TaskGroup& group,
                  std::vector<AllocPtr> outdated, int64_t placed, Reconciled& out);

// Whether the group's policy allows any attempt at all.
bool may_reschedule(const model::TaskGroup& group);
// When a failed allocation may be replaced by its group's policy; empty: never.
std::optional<int64_t> reschedule_time(const model::Allocation& alloc, const model::TaskGroup& group,
                                       int64_t now);
// The same for one that has failed, or was cut off, at `since`.
std::optional<int64_t> replace_time(const model::Allocation& alloc, const model::TaskGroup& group,
                                    int64_t since);
// The delay before the next attempt.
int64_t reschedule_delay(const model::Allocation& alloc, const model::ReschedulePolicy& policy,
                         int64_t fail_time);
// The tracker of the replacement.
model::RescheduleTracker next_tracker(const model::Allocation& previous, const model::TaskGroup& group,
                                      int64_t now);

}  // namespace drover::server
