// SPDX-License-Identifier: Apache-2.0
// Keeps the progress of runs below feature level 4, by moving finished allocations into each new job version.
// Servers need this to apply the same log as older ones, so its effects must not change.
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/attempts.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/runs.h"

namespace drover::server {

void legacy_move_to_version(StateWriter& w, const AllocRecord& record, const JobPtr& job) {
    using model::Allocation;
    Allocation patch;
    patch.set_modify_index(w.index());
    AllocFields replaced = alloc_fields({Allocation::kModifyIndexFieldNumber});
    if (record.brief.client_terminal && record.brief.server_terminal) {
        // Stopping a job also marks its finished allocations as stopped.
        const auto outcome = attempt_outcome(record);
        if (outcome == model::kRunCancelled && record.brief.stop_reason != model::STOP_INDEX_CANCELLED)
            return;
        if (is_complete(outcome)) {
            patch.set_desired_status(std::string(model::kAllocDesiredRun));
            replaced |= alloc_fields(
                {Allocation::kDesiredStatusFieldNumber, Allocation::kDesiredDescriptionFieldNumber});
        }
    }
    w.put_alloc(patch, job, record.handed_over, record.alloc.bytes_without(replaced));
}

void legacy_continue_array(StateWriter& w, const model::Job& before, const AllocRecord& record,
                           const JobPtr& job) {
    const auto& brief = record.brief;
    if (is_of_run(before, nullptr, record) &&
        (before.stop() ? brief.client_terminal && is_complete(attempt_outcome(record)) : brief.terminal()) &&
        model::alloc_index(brief.name) < model::find_group(*job, record.alloc.task_group())->count())
        legacy_move_to_version(w, record, job);
}

JobPtr legacy_version_to_finish_in(const State& state, const AllocRecord& record) {
    if (record.job->type() != model::kJobTypeBatch || record.brief.terminal() || !has(state, Feature::Runs) ||
        has(state, Feature::RunResults))
        return record.job;
    const auto job = state.job(record.brief.ns, record.brief.job_id);
    const bool continues = job && job->create_index() == record.job->create_index() &&
                           job->version() != record.job->version() && !job->stop() &&
                           keeps_progress(*record.job, *job, record.alloc.task_group());
    return continues ? job : record.job;
}

bool legacy_finished_before_moving(const State& state, const AllocRecord& record) {
    return !has(state, Feature::RunResults) && !record.brief.server_terminal &&
           record.brief.client_status == model::kAllocClientComplete &&
           record.alloc->desired_transition().migrate();
}

}  // namespace drover::server
