// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/gang_end.h"

#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/job_compare.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/run_results.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::detail {
namespace {

bool is_in_gang(const model::Job& job, std::string_view group, std::string_view gang) {
    const auto* found = model::find_group(job, group);
    return found && found->gang() == gang;
}

bool gang_leader_succeeded(const Work& work, const std::string& gang) {
    const auto& groups = work.job->task_groups();
    const auto first = std::ranges::find_if(
        groups, [&](const auto& group) { return group.gang() == gang && group.count() > 0; });
    if (first == groups.end()) return false;
    const RunResults results(work.state, *work.job, work.state.summaries.get(Jobs::key(*work.job)).get());
    return results.at(first->name(), 0).outcome() == model::kRunSucceeded;
}

bool awaits_gang_member(const Work& work, const Reconciled& wanted, const std::string& gang) {
    const auto places = [&](const PlaceWish& wish) { return wish.group->gang() == gang; };
    const auto waits = [&](const LaterWish& later) {
        return later.alloc && is_in_gang(*work.job, later.alloc->alloc.task_group(), gang);
    };
    return std::ranges::any_of(wanted.place, places) || std::ranges::any_of(wanted.later, waits);
}

// Returns when the gang's time limit began: now, unless an earlier member carries on the same run.
int64_t gang_start_time(const Work& work, const std::string& gang) {
    if (const int64_t resumption = gang_resumption_time(work, gang)) return resumption;
    std::set<std::string_view> replaced;
    for (const auto& alloc : work.out.plan.placements()) replaced.insert(alloc.previous_allocation());
    std::optional<int64_t> start;
    for (const auto& record : work.state.job_allocs(work.job->namespace_(), work.job->id())) {
        const auto group = record->alloc.task_group();
        if (record->brief.server_terminal || record->job->create_index() != work.job->create_index() ||
            !is_in_gang(*work.job, group, gang) || !record->alloc->next_allocation().empty())
            continue;
        const int64_t deadline = record->alloc->gang().deadline();
        const int64_t limit = model::gang_time_limit(*record->job, gang);
        const int64_t began = deadline == 0 || limit == 0 ? record->brief.create_time : deadline - limit;
        if (start && began >= *start) continue;
        const bool current = is_of_run(work.state, *work.job, *record);
        const bool same_run = holds_resources(*record)
                                  ? current || model::group_update(*record->job, *work.job, group) !=
                                                   model::GroupUpdate::Destructive
                                  : current && !replaced.contains(record->brief.id);
        if (same_run) start = began;
    }
    return start.value_or(work.now);
}

}  // namespace

GangEnd gang_end(const Work& work, const Reconciled& wanted, const model::GangPolicy& policy,
                 const std::vector<AllocPtr>& allocs) {
    if (work.job->type() != model::kJobTypeBatch) return GangEnd::None;
    if (policy.completion() == model::kCompletionLeader && gang_leader_succeeded(work, policy.name()))
        return GangEnd::Succeeded;
    // A gang that recovers together and holds nothing is requeued. Other gangs keep their deadline.
    const bool incomplete =
        policy.recovery() != model::kRecoveryTogether && awaits_gang_member(work, wanted, policy.name());
    const int64_t now = std::max(work.now, work.eval.wait_until());  // a timer can fire slightly early
    for (const auto& record : allocs) {
        const auto& alloc = *record->alloc;
        const int64_t deadline = alloc.gang().deadline();
        if (deadline == 0 || !is_of_run(work.state, *work.job, *record)) continue;
        const bool unfinished = !record->brief.server_terminal && (incomplete || holds_resources(*record));
        if (timed_out(*record) || model::stop_reason(alloc) == model::STOP_GANG_TIMED_OUT ||
            (unfinished && deadline <= now))
            return GangEnd::TimedOut;
    }
    return GangEnd::None;
}

bool is_former_gang_member(const model::Job& job, const AllocRecord& record) {
    const auto& brief = record.brief;
    const bool failed =
        brief.stop_reason == model::STOP_GANG_FAILED ||
        (brief.stop_reason == model::STOP_UPDATING && brief.client_status == model::kAllocClientFailed);
    return failed && job.type() == model::kJobTypeService && record.alloc->next_allocation().empty() &&
           model::recovers_together(*record.job, record.alloc.task_group()) &&
           !model::recovers_together(job, record.alloc.task_group());
}

int64_t gang_resumption_time(const Work& work, const std::string& gang) {
    int64_t time = 0;
    for (const auto& alloc : work.out.plan.placements()) {
        const auto previous = work.state.alloc(alloc.previous_allocation());
        if (!previous || !is_in_gang(*work.job, alloc.task_group(), gang) ||
            !awaits_resumption(work.state, previous))
            continue;
        const auto& disconnect = model::find_group(*work.job, alloc.task_group())->disconnect();
        const bool awaits_node = alloc.node_id() == previous->brief.node_id;
        time = std::max(time, work.now + (awaits_node ? disconnect.lost_after() : 0));
    }
    return time;
}

void set_gang_deadlines(Work& work) {
    if (work.job->type() != model::kJobTypeBatch || !has(work.state, Feature::GangDeadline)) return;
    std::map<std::string, int64_t> deadlines;  // by gang
    for (auto* allocs : {work.out.plan.mutable_placements(), work.out.plan.mutable_updates()})
        for (auto& alloc : *allocs) {
            if (!alloc.has_gang()) continue;
            const auto& gang = model::find_group(*work.job, alloc.task_group())->gang();
            const auto [deadline, is_new] = deadlines.try_emplace(gang, 0);
            if (is_new && !gang.empty())
                if (const int64_t limit = model::gang_time_limit(*work.job, gang))
                    deadline->second = gang_start_time(work, gang) + limit;
            alloc.mutable_gang()->set_deadline(deadline->second);
        }
}

}  // namespace drover::server::detail
