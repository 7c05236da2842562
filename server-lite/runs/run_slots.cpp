// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/run_slots.h"

#include <csignal>

#include "model/dependencies.h"
#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/interruption.h"
#include "model/run_usage.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

bool is_cancelled_index(const model::JobSummary& summary, const model::TaskGroup& group, int64_t index) {
    const auto found = summary.controls().groups().find(group.name());
    return found != summary.controls().groups().end() &&
           std::ranges::binary_search(found->second.cancelled(), index);
}

bool is_held_index(const model::JobSummary& summary, const model::TaskGroup& group, int64_t index) {
    if (summary.controls().held()) return true;
    const auto found = summary.controls().groups().find(group.name());
    return found != summary.controls().groups().end() &&
           std::ranges::binary_search(found->second.held(), index);
}

RunSlots collect_attempts(const RunInput& in, const RunResults& results) {
    RunSlots slots;
    for (const auto& group : in.job.task_groups())
        slots[group.name()].resize(static_cast<size_t>(results.size(in.job, group)));
    const bool per_node = model::runs_on_every_node(in.job.type());
    in.state.allocs.each_in(Allocs::ByJob, Jobs::key(in.job), [&](const AllocPtr& record) {
        const auto group = slots.find(record->alloc.task_group());
        if (group == slots.end() || record->job->create_index() != in.job.create_index()) return;
        const bool current = is_of_run(in.job, &in.summary, *record) || !record->brief.client_terminal;
        if (per_node && !current) return;
        const int64_t index = results.index_of(*record);
        if (index >= 0 && index < std::ssize(group->second))
            add_to_slot(group->second[static_cast<size_t>(index)], record, current);
    });
    return slots;
}

void judge_slot(const RunInput& in, const model::TaskGroup& group, int64_t index, const IndexResult& result,
                RunSlot& slot) {
    // A cancellation counts even in a run that is skipped afterwards.
    slot.status =
        is_cancelled_index(in.summary, group, index) ? model::kRunCancelled : idle_status(in, group, index);
    slot.attempts = result.attempts();
    const bool cancelled = slot.status == model::kRunCancelled;

    // An index stays without a result while a successor is expected. Once the run has ended, none will come.
    std::string_view outcome = result.outcome();
    const bool latest_is_final = in.ended && !cancelled && slot.latest && slot.latest->brief.client_terminal;
    if (outcome.empty() && latest_is_final) outcome = attempt_outcome(*slot.latest);

    if (slot.latest)
        describe_attempt(in, group, outcome, in.options.details || in.ended ? WithUsage::Yes : WithUsage::No,
                         slot);
    if (result.has_exit_code() || outcome == model::kRunSucceeded) slot.exit_code = result.exit_code();

    if (outcome.empty()) {
        const bool active = slot.active || (slot.returned && !cancelled);
        if (active && !in.options.purged) slot.status = model::kRunRunning;
        return;
    }
    const bool runs_again = awaited_another_attempt(in, slot, group, outcome) &&
                            !(slot.latest && rules_out_its_node(*slot.latest));
    if (!runs_again) slot.status = outcome;
}

// The init of rank 0 fails a run with steps for a memory kill, but sees only those of its own node.
bool had_memory_kill_in_step(const RunInput& in, const GangSlots& members) {
    const auto has_kills = [](const RunSlot* member) {
        return member->usage && member->usage->memory_kills() > 0;
    };
    return has(in.state, Feature::StepMemoryKills) && in.job.task_groups(0).tasks(0).init().steps() &&
           std::ranges::any_of(members, has_kills);
}

void judge_gang(const RunInput& in, const model::GangPolicy& policy, const GangSlots& members) {
    const auto cause = gang_cause(policy, members);
    if (cause == model::kRunSucceeded && had_memory_kill_in_step(in, members)) {
        for (auto* member : members) {
            member->status = model::kRunFailed;
            member->exit_code = 128 + SIGKILL;
            member->inherited = !member->usage || member->usage->memory_kills() == 0;
        }
        return;
    }
    if (cause == model::kRunSucceeded) {
        // The leader has completed the gang, so the members that were stopped for that do not count.
        for (auto* member : members) {
            if (member->status == model::kRunSucceeded) continue;
            member->exit_code.reset();
            member->inherited = member->excused = true;
            member->status = model::kRunCancelled;
        }
        return;
    }
    // The limit can pass while all placed members have succeeded, and the others wait for capacity.
    const bool reached_limit = std::ranges::any_of(members, [](const RunSlot* member) {
        return member->latest && member->latest->brief.stop_reason == model::STOP_GANG_TIMED_OUT;
    });
    inherit_gang_cause(reached_limit ? model::kRunTimedOut : cause, members);
}

}  // namespace

RunSlots judge_slots(const RunInput& in, const RunResults& results) {
    auto slots = collect_attempts(in, results);
    for (const auto& group : in.job.task_groups())
        for (int64_t index = 0; auto& slot : slots[group.name()]) {
            judge_slot(in, group, index, results.at(group.name(), index), slot);
            ++index;
        }
    if (in.ended)
        for (const auto& [name, members] : rank_gangs(in.job, slots))
            judge_gang(in, model::gang_policy(in.job, name), members);
    return slots;
}

int64_t task_finish_time(const model::Allocation& alloc) {
    int64_t last = 0;
    for (const auto& [name, task] : alloc.task_states()) last = std::max(last, task.finished_at());
    return last >= alloc.create_time() ? std::min(last, alloc.modify_time()) : alloc.modify_time();
}

void add_to_slot(RunSlot& slot, const AllocPtr& record, bool current) {
    ++slot.attempts;
    if (!record->brief.client_terminal) (was_lost(*record) ? slot.returned : slot.active) = true;
    const bool is_newer = !slot.latest || slot.latest->brief.create_index < record->brief.create_index;
    if (current && is_newer && !is_duplicate(*record)) slot.latest = record;
}

std::string_view idle_status(const RunInput& in, const model::TaskGroup& group, int64_t index) {
    if (model::dependencies_status(&in.summary) == model::kDependencyUnsatisfiable) return model::kRunSkipped;
    if (in.stopped || is_cancelled_index(in.summary, group, index)) return model::kRunCancelled;
    if (in.ended) return model::kRunFailed;
    return is_held_index(in.summary, group, index) ? model::kRunHeld : model::kRunWaiting;
}

void describe_attempt(const RunInput& in, const model::TaskGroup& group, std::string_view outcome,
                      WithUsage with_usage, RunSlot& slot) {
    const auto& brief = slot.latest->brief;
    if (brief.client_terminal) slot.finish_time = brief.modify_time;
    const bool measures = with_usage == WithUsage::Yes;
    const bool is_plain_success = outcome == model::kRunSucceeded && !brief.server_terminal;
    if (is_plain_success && !in.options.details && !measures) return;  // the usual case needs no parsing
    const auto alloc = slot.latest->alloc.without(kAllocMetrics | kAllocResources);
    slot.node_name = alloc.node_name();
    for (const auto& [name, task] : alloc.task_states())
        if (task.started_at() != 0 && (slot.task_start_time == 0 || task.started_at() < slot.task_start_time))
            slot.task_start_time = task.started_at();
    for (const auto& task : group.tasks())
        if (const auto state = alloc.task_states().find(task.name());
            measures && state != alloc.task_states().end() && state->second.has_usage())
            model::add_run_usage(slot.usage ? *slot.usage : slot.usage.emplace(), state->second.usage());
    if (!brief.client_terminal) return;
    slot.exit_code = attempt_exit_code(alloc, group);
    slot.finish_time = task_finish_time(alloc);
}

bool awaited_another_attempt(const RunInput& in, const RunSlot& slot, const model::TaskGroup& group,
                             std::string_view outcome) {
    const bool requeued = is_requeued(outcome, group);
    if (!requeued && (outcome != model::kRunFailed || !slot.latest)) return false;
    if (slot.status == model::kRunCancelled) {
        if (requeued) return true;
        const auto& failed = *slot.latest->alloc;
        const bool is_excused =
            failed.node_fault() != model::NODE_FAULT_NONE && model::is_requeued_after_fault(failed, group);
        return is_excused || !failed.followup_eval_id().empty();
    }
    if (in.ended) return false;
    const bool latest_failed = slot.latest && slot.latest->brief.client_status == model::kAllocClientFailed;
    if (!latest_failed || !in.options.is_rescheduled) return requeued;

    const auto& alloc = *slot.latest->alloc;
    const bool awaits_requeue = model::allows_requeue(group) && model::lacks_successor(alloc);
    // A sysbatch job has no reschedule policy, so only a requeue repeats one of its indexes.
    if (model::runs_on_every_node(in.job.type())) return requeued && awaits_requeue;
    return awaits_requeue || in.options.is_rescheduled(alloc, group);
}

std::map<std::string_view, GangSlots> rank_gangs(const model::Job& job, RunSlots& slots) {
    std::map<std::string_view, GangSlots> gangs;
    for (const auto& group : job.task_groups())
        if (!group.gang().empty())
            for (auto& slot : slots[group.name()]) {
                slot.rank = std::ssize(gangs[group.gang()]);
                gangs[group.gang()].push_back(&slot);
            }
    return gangs;
}

std::string_view gang_cause(const model::GangPolicy& policy, const GangSlots& members) {
    if (policy.completion() == model::kCompletionLeader && members.front()->status == model::kRunSucceeded)
        return model::kRunSucceeded;
    for (const auto cause : {model::kRunTimedOut, model::kRunPreempted, model::kRunInterrupted})
        if (std::ranges::count(members, cause, &RunSlot::status) > 0) return cause;
    return {};
}

void inherit_gang_cause(std::string_view cause, const GangSlots& members) {
    if (cause.empty()) return;
    for (auto* member : members) {
        if (member->status == model::kRunSucceeded) continue;
        member->inherited = member->status != cause;
        member->status = cause;
    }
}

}  // namespace drover::server
