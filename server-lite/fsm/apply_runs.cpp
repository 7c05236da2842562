// SPDX-License-Identifier: Apache-2.0
// Stores the outcomes and records of runs, applies holds, cancellations and retries, and carries an array's
// progress over to a new version of its job.
#include "model/endings.h"
#include "model/job_compare.h"
#include "model/private_environment.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/run_changes.h"
#include "server-lite/runs/recorded_indexes.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr uint64_t kRunRecordsMax = 10'000;  // per namespace
constexpr int kRecordedRangesMax = 256;
constexpr int kRecordedChangesMax = 10;
constexpr size_t kRecordedProgressBytesMax = 32 << 10;

// Forgets the results that an update invalidates. `continued` are the groups that do not start afresh.
void update_results(StateWriter& w, const model::Job& before, const model::Job& job,
                    const std::set<std::string_view>& continued) {
    const JobId id = {job.namespace_(), job.id()};
    RunResults results(w.state(), before, w.summary(id));
    results.remove_other_groups(job);
    for (const auto& group : job.task_groups()) {
        const auto& name = group.name();
        const auto* old = model::find_group(before, name);
        // For a stopped job, the decision falls when it starts.
        const bool deferred =
            old && job.stop() && model::group_update(before, job, name) == model::GroupUpdate::InPlace;
        if (!is_run(before) || !(deferred || continued.contains(name))) {
            results.restart(job, name);
            continue;
        }
        if (old && old->count() != group.count())
            results.reopen(job, name, std::min(old->count(), group.count()), RunResults::kAll);
        // An index without a result may still be stopping, and that attempt can succeed.
        for (int64_t index = 0; before.stop() && !job.stop() && index < group.count(); ++index)
            if (const auto& outcome = results.at(name, index).outcome();
                !outcome.empty() && !is_complete(outcome))
                results.reopen(job, name, index, index + 1);
    }
    w.put_results(id, results);
}

model::Run record_of(const State& state, const model::Job& job, const model::JobSummary* summary,
                     RunOptions options) {
    auto run = run_of(state, job, summary, options);
    if (!has(state, Feature::RecordedIndexes)) return run;
    options.details = true;
    run.set_recorded_indexes(pack_indexes(run_of(state, job, summary, options)));
    return run;
}

Status requeue_allocs(StateWriter& w, const cmd::RunControl& command) {
    for (const auto& id : command.alloc_ids())
        if (const auto record = w.state().alloc(id); !record || record->brief.terminal())
            return Error(Code::Aborted, "an allocation of the run has just ended: try again");
    for (const auto& id : command.alloc_ids())
        change_alloc(w, w.state().alloc(id),
                     [&](model::Allocation& alloc) { mark_stopped(w, alloc, model::STOP_REQUEUED); });
    w.put_eval(command.eval());
    return {};
}

}  // namespace

Status CommandRules::retry_run(StateWriter& w, const JobPtr& before, const cmd::RunControl& command) const {
    const JobId id = {before->namespace_(), before->id()};
    RunRetry retry(w, before, command);
    // The other indexes of a run that was stopped or skipped must not start either.
    if (before->stop() || retry.run().status() == model::kRunSkipped) retry.cancel_other_indexes();
    RunResults results(w.state(), *before, w.summary(id));
    DROVER_TRY(const auto job, retry.start_version());

    for (const auto& record : retry.kept_attempts())
        if (!record->brief.terminal()) assign_version(w, *record, job);
    const bool starts_afresh = model::runs_on_every_node(job->type()) ||
                               (command.all() && command.indexes().empty() && retry.run().ended());
    for (const auto& group : job->task_groups()) {
        if (starts_afresh)
            results.restart(*job, group.name());
        else
            for (const int64_t index : retry.indexes(group.name()))
                results.reopen(*job, group.name(), index, index + 1);
    }
    w.put_results(id, results);
    retry.finish();
    return {};
}

void CommandRules::end_run(model::JobSummary& summary, const std::string& outcome) const {
    summary.set_outcome(outcome);
    for (auto& [name, group] : *summary.mutable_summary()) group.clear_queued();
}

void StateWriter::put_run_controls(const JobId& id, model::RunControls controls) {
    auto& groups = *controls.mutable_groups();
    for (auto at = groups.begin(); at != groups.end();)
        at = at->second.held().empty() && at->second.cancelled().empty() ? groups.erase(at) : std::next(at);
    if (controls.held() || !groups.empty())
        *edit_summary(id).mutable_controls() = std::move(controls);
    else if (summary(id)->has_controls())
        edit_summary(id).clear_controls();
    stale_.insert(id);
}

void StateWriter::put_stopped_by(const JobId& id, const std::string& name) {
    if (const auto* known = summary(id); known && known->outcome().empty() && known->stopped_by() != name)
        edit_summary(id).set_stopped_by(name);
}

void StateWriter::add_foreign_change(const cmd::ForeignChange& note) {
    const JobId id = {note.namespace_(), note.job_id()};
    if (summary(id) == nullptr) return;  // purged
    auto& changes = *edit_summary(id).mutable_changes();
    (*changes.Add() = note.change()).set_time(time_);
    if (changes.size() > kRecordedChangesMax) changes.DeleteSubrange(0, 1);
}

void StateWriter::remove_private_environment(const model::Job& job) {
    if (job.has_private_environment())
        remove<Variables>(
            pair_key(job.namespace_(), model::private_environment_path(job.private_environment().id())));
}

void StateWriter::put_run_record(model::Run run) {
    auto& ranges = *run.mutable_indexes();
    if (ranges.size() > kRecordedRangesMax) {  // the counts stay complete
        const auto succeeded = [](const auto& range) { return range.status() == model::kRunSucceeded; };
        ranges.erase(std::remove_if(ranges.begin(), ranges.end(), succeeded), ranges.end());
        ranges.erase(ranges.begin() + std::min(ranges.size(), kRecordedRangesMax), ranges.end());
    }
    const auto* known = summary({run.namespace_(), run.job_id()});
    if (known && known->has_progress() && known->progress().ByteSizeLong() <= kRecordedProgressBytesMax)
        run.set_progress(known->progress().SerializeAsString());
    if (run.finish_time() == 0) run.set_finish_time(time_);
    const auto ns = run.namespace_();
    uint64_t sequence = 1;
    s_.runs.scan_back(ordered_key(ns, UINT64_MAX), [&](std::string_view, const RowPtr<Runs>& newest) {
        if (newest->namespace_() == ns) sequence = newest->sequence() + 1;
        return false;
    });
    run.set_sequence(sequence);
    put<Runs>(std::make_shared<const model::Run>(run));  // a copy has no spare capacity
    if (sequence > kRunRecordsMax) remove<Runs>(ordered_key(ns, sequence - kRunRecordsMax));
}

void StateWriter::reopen_run(const JobId& id, bool continues) {
    if (const auto* known = summary(id); !known || known->outcome().empty()) return;
    edit_summary(id).clear_outcome();
    if (const auto record = continues ? latest_run_record(s_, id.first, id.second) : nullptr)
        remove<Runs>(Runs::key(*record));
}

void StateWriter::refresh_outcome(const JobId& id) {
    const auto job = has(s_, Feature::Runs) ? s_.job(id.first, id.second) : nullptr;
    const auto* known = job && is_run(*job) ? summary(id) : nullptr;
    if (!known) return;
    if (!known->outcome().empty()) {
        // Stopping a job that has ended changes nothing, and neither does an evaluation that places nothing.
        const bool queues = std::any_of(known->summary().begin(), known->summary().end(),
                                        [](const auto& group) { return group.second.queued() > 0; });
        if (!job->stop() && (job->status() == model::kJobStatusRunning ||
                             (job->status() == model::kJobStatusPending && queues)))
            reopen_run(id, true);
        return;
    }
    if (!has_ended(s_, *job)) return;
    auto run = record_of(s_, *job, known, {});
    put_outcome(id, run.status());
    put_run_record(std::move(run));
}

void CommandRules::continue_run(StateWriter& w, const model::Job& before) const {
    const JobId id = {before.namespace_(), before.id()};
    const auto job = w.state().job(id.first, id.second);
    const bool only_limit_changed = only_concurrency_differs(before, *job);
    std::set<std::string_view> continued;
    if (model::runs_to_completion(job->type()) && !job->stop()) {
        continued = carry_over_controls(w, before, *job);
        const bool same_indexes = std::ssize(continued) == job->task_groups_size() &&
                                  std::ranges::equal(before.task_groups(), job->task_groups(), {},
                                                     &model::TaskGroup::count, &model::TaskGroup::count);
        const bool never_finished = before.stop() || w.summary(id)->outcome() == model::kRunSkipped;
        const bool adds_work = never_finished || !(same_indexes || only_limit_changed);
        if (adds_work) w.reopen_run(id, !continued.empty());
    }
    if (only_limit_changed) {
        for (const auto& record : w.state().job_allocs(id.first, id.second))
            if (record->job->job_modify_index() == before.job_modify_index() && !record->brief.terminal())
                assign_version(w, *record, job);
    } else if (is_run(*job)) {
        update_results(w, before, *job, continued);
    }
}

void record_purged_run(StateWriter& w, const model::Job& job) {
    const auto* summary = w.summary({job.namespace_(), job.id()});
    if (has(w.state(), Feature::Runs) && is_run(job) && summary && summary->outcome().empty())
        w.put_run_record(record_of(w.state(), job, summary, {.purged = !has_ended(w.state(), job)}));
}

Status run_control(StateWriter& w, const cmd::RunControl& command) {
    const JobId id = {command.eval().namespace_(), command.eval().job_id()};
    const auto job = w.state().job(id.first, id.second);
    if (!job || !w.summary(id) || job->job_modify_index() != command.job_modify_index())
        return make_error(Code::Aborted, "job {:?} has just been changed or removed: try again", id.second);
    if (command.action() == cmd::RunControl::RETRY) return w.rules().retry_run(w, job, command);
    if (command.action() == cmd::RunControl::REQUEUE) return requeue_allocs(w, command);
    if (command.action() == cmd::RunControl::CANCEL) w.put_stopped_by(id, command.stopped_by());
    auto controls = w.summary(id)->controls();
    const bool holds = command.action() == cmd::RunControl::HOLD;
    if (command.indexes().empty()) {
        controls.set_held(holds);
        for (auto& [name, indexes] : *controls.mutable_groups()) indexes.clear_held();
    } else {
        if (controls.held() && command.action() == cmd::RunControl::RELEASE) {  // all others stay held
            controls.clear_held();
            for (const auto& [group, others] : unsuccessful_indexes(run_of(w.state(), *job, w.summary(id))))
                edit_index_list(*(*controls.mutable_groups())[group].mutable_held(), others, true);
        }
        auto& indexes = (*controls.mutable_groups())[command.group()];
        edit_index_list(*indexes.mutable_held(), command.indexes(), holds);
        if (command.action() == cmd::RunControl::CANCEL)
            edit_index_list(*indexes.mutable_cancelled(), command.indexes(), true);
    }
    w.put_run_controls(id, std::move(controls));
    w.put_eval(command.eval());
    return {};
}

void remove_run_records(StateWriter& w, const std::string& ns) {
    std::vector<std::string> keys;
    w.state().runs.scan_prefix(pair_key(ns, ""),
                               [&](std::string_view key, const RowPtr<Runs>&) { keys.emplace_back(key); });
    for (const auto& key : keys) w.remove<Runs>(key);
}

}  // namespace drover::server
