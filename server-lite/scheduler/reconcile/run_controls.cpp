// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/run_controls.h"

#include "model/dependencies.h"
#include "model/endings.h"
#include "model/gangs.h"
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/reconcile/disconnect.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace detail {
namespace {

void uncount_placement(Reconciled& wanted, const PlaceWish& wish) {
    auto& desired = wanted.desired[wish.group->name()];
    if (desired.place() > 0) desired.set_place(desired.place() - 1);
}

}  // namespace

bool has_outcome(const Work& work) {
    const auto summary = work.state.summary(work.job->namespace_(), work.job->id());
    return summary && !summary->outcome().empty() && summary->has_progress();
}

bool is_evaluation_requested(const Work& work) {
    if (work.eval.triggered_by() == model::kTriggerJobRegister) return true;
    uint64_t requested = 0, completed = 0;  // log indexes
    for (const auto& eval : work.state.job_evals(work.job->namespace_(), work.job->id())) {
        if (eval->status() == model::kEvalStatusComplete)
            completed = std::max(completed, eval->snapshot_index());
        else if (eval->triggered_by() == model::kTriggerJobRegister)
            requested = std::max(requested, eval->create_index());
    }
    return requested > completed;
}

bool close_ended_run(const Work& work, Reconciled& wanted) {
    const auto may_be_rescheduled = [](const AllocPtr& record) {
        return !record->brief.over &&
               (!record->brief.server_terminal || record->alloc->desired_transition().force_reschedule());
    };
    if (!has_outcome(work) ||
        std::ranges::any_of(work.state.job_allocs(work.job->namespace_(), work.job->id()),
                            may_be_rescheduled))
        return false;
    for (const auto& wish : std::exchange(wanted.place, {})) uncount_placement(wanted, wish);
    wanted.deferred.clear();
    return true;
}

void drop_requeues(const Work& work, Reconciled& wanted) {
    // One that had already failed when it was interrupted still gets its reschedule attempts.
    const auto has_attempt = [&](const PlaceWish& wish) {
        return wish.previous && wish.previous->brief.end_cause == model::END_FAILED &&
               !model::allows_requeue(*wish.group) &&
               !model::recovers_together(*work.job, wish.group->name()) &&
               is_interrupted(work.state, *work.job, *wish.previous) &&
               reschedule_time(*wish.previous->alloc, *wish.group, work.now);
    };
    for (auto& wish : wanted.place) wish.reschedule = wish.reschedule || has_attempt(wish);
    std::erase_if(wanted.place, [&](const PlaceWish& wish) {
        if (model::allows_requeue(*wish.group) || model::recovers_together(*work.job, wish.group->name()) ||
            !wish.previous || !is_interrupted(work.state, *work.job, *wish.previous) || has_attempt(wish))
            return false;
        uncount_placement(wanted, wish);
        return true;
    });
}

void count_earlier_attempts(Work& work) {
    if (!is_run(*work.job)) return;
    std::optional<RunResults> results;
    for (auto& alloc : *work.out.plan.mutable_placements()) {
        if (!has_init_task(*work.job, alloc.task_group())) continue;
        if (!results)
            results.emplace(work.state, *work.job, work.state.summaries.get(Jobs::key(*work.job)).get());
        alloc.set_earlier_attempts(
            results->at(alloc.task_group(), model::alloc_index(alloc.name())).attempts());
    }
}

void hold_placements(Work& work, Reconciled& wanted) {
    const auto summary = work.state.summary(work.job->namespace_(), work.job->id());
    if (!summary || !summary->has_controls()) return;
    const auto& controls = summary->controls();
    std::erase_if(wanted.place, [&](const PlaceWish& wish) {
        // A running allocation is still updated. A gang's members are placed together or not at all.
        if (wish.stop && !wish.stop->alloc->brief.terminal() && wish.group->gang().empty()) return false;
        const auto indexes = controls.groups().find(wish.group->name());
        if (!controls.held() &&
            (indexes == controls.groups().end() ||
             !std::ranges::binary_search(indexes->second.held(), model::alloc_index(wish.name))))
            return false;
        uncount_placement(wanted, wish);
        ++wanted.held[wish.group->name()];
        return true;
    });
    if (controls.held())
        for (const auto& [group, count] : std::exchange(wanted.deferred, {})) wanted.held[group] += count;
    for (const auto& [group, count] : wanted.held) {
        work.queued[group] += count;
        work.notes.push_back(fmt::format("Group {:?} has {} held until `drover job release`.", group,
                                         count == 1 ? "1 index" : fmt::format("{} indexes", count)));
    }
}

}  // namespace detail

bool is_interrupted(const State& state, const model::Job& job, const AllocRecord& record) {
    if (!is_of_run(state, job, record)) return false;
    const auto& alloc = *record.alloc;
    if (model::was_interrupted_before_start(alloc)) return false;
    if (model::is_interruption(record.brief.stop_reason) || alloc.client_status() == model::kAllocClientLost)
        return true;
    if (record.brief.client_terminal) return model::ended_by_interruption(alloc);
    return alloc.desired_transition().migrate() || is_cut_off(state.node(alloc.node_id()).get());
}

namespace {

class IndexSelection {
 public:
    IndexSelection(const ReconcileInput& in, const model::JobSummary& summary, Reconciled& out)
        : in_(in), summary_(summary), out_(out) {}

    // Returns true if the reconciler must look at the allocation.
    bool add(const AllocPtr& record) {
        const auto* group = model::find_group(*in_.job, record->alloc.task_group());
        const int64_t index = model::alloc_index(record->brief.name);
        if (!group || index >= group->count()) return !record->brief.server_terminal;
        if (!is_closed(*group, index)) {
            const bool counts = !record->brief.terminal() || is_of_run(*in_.job, &summary_, *record);
            const bool displaced = model::lacks_successor(*record->alloc) && !is_leftover(*record, *in_.job);
            const bool failed = record->brief.client_status == model::kAllocClientFailed;
            if (has_failed(*group, index) && !(failed && counts && record->alloc->next_allocation().empty() &&
                                               (displaced || !record->brief.server_terminal)))
                return false;
            if (displaced || (counts && !record->brief.server_terminal && !record->brief.over))
                placed_.emplace(group, index);
            return counts || displaced;
        }
        if (record->brief.terminal()) return false;
        const bool cancelled = std::ranges::binary_search(controls(*group).cancelled(), index);
        const bool cut_off = is_cut_off(in_.state.node(record->brief.node_id).get());
        // A disconnected duplicate is stopped when it returns, or is lost.
        if (!cancelled && cut_off && !record->alloc->next_allocation().empty()) return true;
        in_.leaves(*record);
        out_.stop.push_back({record, cancelled ? model::STOP_INDEX_CANCELLED : model::STOP_DUPLICATE, ""});
        auto& desired = out_.desired[group->name()];
        desired.set_stop(desired.stop() + 1);
        return false;
    }

    // Call it after all allocations have been added.
    std::vector<int64_t> skipped(const model::TaskGroup& group) {
        std::vector<int64_t> indexes;
        for (int64_t index = 0; index < group.count(); ++index) {
            if (placed_.contains({&group, index})) continue;
            if (!is_closed(group, index) && !has_failed(group, index) &&
                !model::awaits_counterpart(summary_, index)) {
                if (!std::ranges::binary_search(controls(group).held(), index)) continue;
                ++out_.held[group.name()];
            }
            indexes.push_back(index);
        }
        return indexes;
    }

 private:
    const model::RunControls::Indexes& controls(const model::TaskGroup& group) const {
        const auto& groups = summary_.controls().groups();
        const auto found = groups.empty() ? groups.end() : groups.find(group.name());
        return found == groups.end() ? model::RunControls::Indexes::default_instance() : found->second;
    }

    // The reschedule policy decides about such an index, for as long as its failed allocation exists.
    bool has_failed(const model::TaskGroup& group, int64_t index) const {
        return results_.at(group.name(), index).outcome() == model::kRunFailed;
    }

    bool is_closed(const model::TaskGroup& group, int64_t index) const {
        const auto& outcome = results_.at(group.name(), index).outcome();
        return (!outcome.empty() && outcome != model::kRunFailed && !is_requeued(outcome, group)) ||
               std::ranges::binary_search(controls(group).cancelled(), index);
    }

    const ReconcileInput& in_;
    const model::JobSummary& summary_;
    Reconciled& out_;
    const RunResults results_{in_.state, *in_.job, &summary_};
    std::set<std::pair<const model::TaskGroup*, int64_t>> placed_;
};

}  // namespace

GroupAllocs set_aside_indexes(const ReconcileInput& in, GroupIndexes& skipped, Reconciled& out) {
    const auto summary = in.state.summary(in.job->namespace_(), in.job->id());
    IndexSelection selection(in, summary ? *summary : model::JobSummary::default_instance(), out);
    GroupAllocs groups;
    in.state.allocs.each_in(Allocs::ByJob, Jobs::key(*in.job), [&](const AllocPtr& record) {
        if (selection.add(record)) groups[record->alloc->task_group()].emplace(record->alloc->id(), record);
    });
    for (const auto& group : in.job->task_groups()) skipped[group.name()] = selection.skipped(group);
    return groups;
}

}  // namespace drover::server
