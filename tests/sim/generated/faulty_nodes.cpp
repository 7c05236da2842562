// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/faulty_nodes.h"

#include "base/clock.h"
#include "model/node_conditions.h"
#include "model/runs.h"

namespace drover::server::sim::generated {

namespace {

// Returns true if the whole group fits on any empty node, and has no reason to stay on one.
bool can_run_anywhere(const model::Job& job) {
    const auto& group = job.task_groups(0);
    const auto names_nodes = [](const model::Constraint& one) {
        return one.l_target().starts_with("${node.") || one.operand() == "distinct_hosts";
    };
    const auto& resources = group.tasks(0).resources();
    const bool is_small = group.gang().empty() || (group.count() * resources.memory_mb() <= 1000 &&
                                                   group.networks().empty() && resources.cores() == 0);
    return job.type() == model::kJobTypeBatch && job.task_groups_size() == 1 && is_small &&
           std::ranges::none_of(job.constraints(), names_nodes) &&
           std::ranges::none_of(group.constraints(), names_nodes) && resources.devices().empty() &&
           group.volumes().empty() && !group.ephemeral_disk().sticky() && !group.requeue();
}

// Returns true if a node besides `node_id` has been ready since before the log index.
bool has_other_node(const State& state, std::string_view node_id, uint64_t since) {
    bool found = false;
    state.nodes.each([&](std::string_view id, const NodePtr& node) {
        found |= id != node_id && node_ready(*node) && node->modify_index() < since &&
                 !model::closing_condition(*node);
    });
    return found;
}

}  // namespace

void check_avoidance(Ledger& ledger, const State& before, const State& state, const AllocRecord& placed) {
    const auto& job = *placed.job;
    const auto& attempt = ledger.attempt(*placed.alloc, job);
    const auto previous = state.alloc(attempt.previous);
    if (!can_run_anywhere(job) || state.restored != before.restored ||
        (previous && previous->alloc->desired_transition().force_reschedule()))
        return;
    for (const auto& [id, other] : ledger.attempts)
        if (other.job_id == job.id() && other.node != attempt.node && other.has_failed_process()) return;

    // Generated tasks run for minutes at most, so each failure is quick.
    uint64_t first_failure = UINT64_MAX;
    bool has_only_failed = true;
    int64_t others_running = 0;
    for (const auto& record : state.job_allocs(job.namespace_(), job.id())) {
        const auto& brief = record->brief;
        if (record.get() == &placed || brief.node_id != placed.brief.node_id ||
            record->job->job_modify_index() != job.job_modify_index())
            continue;
        const auto earlier = before.alloc(brief.id);
        if (earlier && earlier->brief.end_cause == model::END_FAILED && !earlier->brief.server_terminal)
            first_failure = std::min(first_failure, earlier->brief.modify_index);
        has_only_failed &= brief.end_cause != model::END_SUCCEEDED &&
                           brief.create_time > placed.brief.create_time - 5 * kMinute;
        others_running += !brief.terminal();
    }
    if (first_failure == UINT64_MAX || !has_other_node(state, placed.brief.node_id, first_failure)) return;
    const bool is_gang = !job.task_groups(0).gang().empty();
    if (has_only_failed && !is_gang)
        ledger.check("a failing node gets one index at a time", others_running == 0, describe(attempt));
    const bool retries_in_place = previous && previous->brief.node_id == placed.brief.node_id &&
                                  previous->brief.end_cause == model::END_FAILED &&
                                  previous->brief.stop_reason == model::STOP_RESCHEDULED &&
                                  previous->job->job_modify_index() == job.job_modify_index();
    ledger.check(
        "a retry waits for another node",
        !retries_in_place || placed.brief.create_time > previous->brief.create_time + 10 * kMinute - kSecond,
        describe(attempt));
}

void check_excuses(Ledger& ledger, const model::Job& job, const std::string& slot, std::string_view outcome) {
    const auto& group = job.task_groups(0);
    if (job.type() != model::kJobTypeBatch || job.stop() || !group.gang().empty()) return;
    const Attempt* last = nullptr;
    int attempts = 0;
    bool is_forgotten = false;  // a restore cannot tell whether an attempt that was collected had started
    for (const auto& [id, attempt] : ledger.attempts) {
        if (attempt.slot != slot) continue;
        ++attempts;
        is_forgotten |= attempt.collected;
        if (!last || attempt.placed_at > last->placed_at) last = &attempt;
    }
    // The servers believe a client only if they have not given its allocation up.
    if (!last || last->unreachable || last->released || last->abandoned || last->reported_at == 0) return;
    if (last->first_version > job.job_modify_index()) return;  // a restore has removed its version
    if (outcome == model::kRunPreempted || outcome == model::kRunInterrupted)
        ledger.check("an attempt that never started is repeated",
                     !last->processes.empty() || last->node_failed || is_forgotten, describe(*last));
    if (outcome != model::kRunFailed || attempts > 5) return;
    const bool may_repeat =
        !group.has_requeue() || group.requeue() || group.reschedule_policy().attempts() > 0;
    ledger.check("a node's fault costs no retry", !last->setup_failed && !(last->check_failed && may_repeat),
                 describe(*last));
}

}  // namespace drover::server::sim::generated
