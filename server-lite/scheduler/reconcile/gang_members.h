// SPDX-License-Identifier: Apache-2.0
// The state of each member of a gang, and what follows from it: whether the gang can become whole again,
// when, and which members restart. gang_recovery.h acts on that. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/gang_incident.h"
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/reconcile/work.h"

namespace drover::server::detail {

struct GangMember {
    enum Phase {
        Unplaced,
        Running,  // or pending
        Complete,
        Failed,     // the reschedule policy decides about its replacement
        Displaced,  // lost, drained, preempted or requeued: replaced without using an attempt
        Abandoned,  // stopped because the gang failed
    };
    const model::TaskGroup* group;
    std::string name;
    AllocPtr record = nullptr;           // the newest allocation with that name
    std::optional<PlaceWish> wish = {};  // from the reconciler
    Phase phase = Unplaced;
    bool excused = false;  // it failed or was stopped as a result of an interruption, and so is displaced

    bool missing() const { return phase == Failed || phase == Displaced || phase == Abandoned; }
};

// The allocations that the plan stops whether or not their replacements fit.
class PlannedStops {
 public:
    PlannedStops(Work& work, Reconciled& wanted) : work_(work), wanted_(wanted) {
        for (const auto& stop : wanted.stop) stops_.insert(stop.alloc);
    }
    bool contains(const AllocPtr& record) const { return stops_.contains(record); }
    bool stopped(const AllocPtr& record) const { return record->brief.server_terminal || contains(record); }

    // Also replaces the reason of a stop that is planned already.
    void insist(StopWish stop) {
        if (!contains(stop.alloc)) return add(std::move(stop));
        std::ranges::find(wanted_.stop, stop.alloc, &StopWish::alloc)->reason = stop.reason;
    }

    // Changes the reason of a stop that an earlier plan has made.
    void revise(const AllocPtr& record, model::StopReason reason) {
        if (stops_.insert(record).second) wanted_.stop.push_back({record, reason, ""});
    }

    void add(StopWish stop) {
        if (stopped(stop.alloc)) return;
        stops_.insert(stop.alloc);
        work_.placer->stopped(*stop.alloc);
        auto& desired = wanted_.desired[stop.alloc->alloc->task_group()];
        desired.set_stop(desired.stop() + 1);
        wanted_.stop.push_back(std::move(stop));
    }

 private:
    Work& work_;
    Reconciled& wanted_;
    std::set<AllocPtr> stops_;
};

class GangMembers {
 public:
    // Takes the members' placements out of `wanted`, and stops their duplicates. `allocs` are the gang's
    // allocations that have no replacement.
    GangMembers(Work& work, Reconciled& wanted, PlannedStops& stops, const model::GangPolicy& policy,
                const std::vector<AllocPtr>& allocs);

    std::vector<GangMember>& by_rank() { return members_; }
    bool has_incident() const { return incident_.has_value(); }
    const std::set<int64_t>& excused_reschedules() const { return excused_reschedules_; }
    const Fallback& fallback() const { return fallback_; }

    StopWish stop_of(const AllocPtr& record, model::StopReason reason) const;
    bool is_unreachable(const AllocRecord& record) const;
    bool holds(const GangMember& member) const;
    int64_t rank_of(const GangMember& member) const;
    bool is_resuming() const;
    // Returns a member that a shutdown is still stopping, if any. Its peers may fail first, but can resume
    // only together with it. Its end or the loss of its node causes the next evaluation.
    const GangMember* shutting_down() const;
    // Workers may fail as soon as the leader's program has ended, while its other tasks still run.
    bool leader_is_finishing() const;
    // Returns a member that was interrupted and must not run again, if any.
    const GangMember* not_requeued() const;
    // Returns the member because of which the gang cannot become whole again, if any.
    const GangMember* out_of_attempts() const;
    int64_t missing_since(const GangMember& member) const;
    std::string cause() const;
    // One failure usually causes the others, so the earliest reschedule time counts for all.
    int64_t replacement_time() const;
    bool restarts_all() const;

 private:
    bool is_forced(const GangMember& member) const;
    std::optional<int64_t> retry_time(const GangMember& member) const;
    void find(const std::vector<AllocPtr>& allocs);
    std::pair<bool, uint64_t> age_order(const AllocPtr& record) const;
    GangMember::Phase phase_of(const GangMember& member) const;
    bool is_any_forced() const;
    bool resumes(const GangMember& member) const;
    bool has_failed_for_good() const;
    void excuse_failures();
    int64_t silent_members_lost_at() const;
    bool leader_moves() const;

    Work& work_;
    Reconciled& wanted_;
    PlannedStops& stops_;
    const model::GangPolicy& policy_;
    const Fallback fallback_{work_.state, work_.job};
    std::vector<GangMember> members_;
    std::optional<GangIncident> incident_;
    std::set<int64_t> excused_reschedules_;
};

}  // namespace drover::server::detail
