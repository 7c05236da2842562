// SPDX-License-Identifier: Apache-2.0
// Level3Rules for runs. They keep a run's progress by moving its finished allocations into each new job
// version.
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/run_changes.h"
#include "server-lite/legacy/level3_rules.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::legacy {
namespace {

void move_to_version(StateWriter& w, const AllocRecord& record, const JobPtr& job) {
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

void continue_array(StateWriter& w, const model::Job& before, const AllocRecord& record, const JobPtr& job) {
    const auto& brief = record.brief;
    if (is_of_latest_version(before, record) &&
        (before.stop() ? brief.client_terminal && is_complete(attempt_outcome(record)) : brief.terminal()) &&
        model::alloc_index(brief.name) < model::find_group(*job, record.alloc.task_group())->count())
        move_to_version(w, record, job);
}

bool completed_before_moving(const AllocRecord& record) {
    return !record.brief.server_terminal && record.brief.client_status == model::kAllocClientComplete &&
           record.alloc->desired_transition().migrate();
}

}  // namespace

void Level3Rules::continue_run(StateWriter& w, const model::Job& before) const {
    const JobId id = {before.namespace_(), before.id()};
    const auto job = w.state().job(id.first, id.second);
    const bool move_all = only_concurrency_differs(before, *job);
    std::set<std::string_view> continued;
    if (has(w.state(), Feature::Runs) && model::runs_to_completion(job->type()) && !job->stop()) {
        continued = carry_over_controls(w, before, *job);
        w.reopen_run(id, !continued.empty());
    }
    if (!move_all && continued.empty()) return;
    for (const auto& record : w.state().job_allocs(id.first, id.second)) {
        if (move_all && record->job->job_modify_index() == before.job_modify_index())
            assign_version(w, *record, job);
        else if (continued.contains(record->alloc.task_group()))
            continue_array(w, before, *record, job);
    }
}

Status Level3Rules::retry_run(StateWriter& w, const JobPtr& before, const cmd::RunControl& command) const {
    RunRetry retry(w, before, command);
    if (before->stop()) retry.cancel_other_indexes();
    DROVER_TRY(const auto job, retry.start_version());
    for (const auto& record : retry.kept_attempts()) move_to_version(w, *record, job);
    retry.finish();
    return {};
}

void Level3Rules::end_run(model::JobSummary& summary, const std::string& outcome) const {
    summary.set_outcome(outcome);
}

JobPtr Level3Rules::version_to_finish_in(const State& state, const AllocRecord& record) const {
    if (record.job->type() != model::kJobTypeBatch || record.brief.terminal() || !has(state, Feature::Runs))
        return record.job;
    const auto job = state.job(record.brief.ns, record.brief.job_id);
    const bool continues = job && job->create_index() == record.job->create_index() &&
                           job->version() != record.job->version() && !job->stop() &&
                           keeps_progress(*record.job, *job, record.alloc.task_group());
    return continues ? job : record.job;
}

bool Level3Rules::finished_before_moving(const AllocRecord& record) const {
    return completed_before_moving(record) || CommandRules::finished_before_moving(record);
}

bool Level3Rules::is_work_done(const State& state, const RunResults& results, const model::Allocation& placed,
                               const model::Job& job) const {
    const auto previous = state.alloc(placed.previous_allocation());
    return (previous && completed_before_moving(*previous)) ||
           CommandRules::is_work_done(state, results, placed, job);
}

// Summaries keep their ModifyIndex, because nothing has happened to their jobs.
void migrate_runs(StateWriter& w) {
    const auto& state = w.state();
    if (!has(state, Feature::RunResults)) return;
    state.jobs.each([&](std::string_view key, const JobPtr& job) {
        const auto summary = state.summaries.get(key);
        if (!is_run(*job) || !summary || summary->has_progress()) return;
        const auto migrated = std::make_shared<model::JobSummary>(*summary);
        *migrated->mutable_progress() = RunResults(state, *job, summary.get()).progress();
        if (!summary->outcome().empty() || !has_ended(state, *job)) return w.put<Summaries>(migrated);
        auto run = run_of(state, *job, migrated.get());
        migrated->set_outcome(run.status());
        w.put<Summaries>(migrated);
        w.put_run_record(std::move(run));
    });
}

}  // namespace drover::server::legacy
