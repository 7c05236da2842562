// SPDX-License-Identifier: Apache-2.0
// A restore rolls back jobs, but not the results of their work.
#include "model/interruption.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {

namespace {

bool is_same_run(const RunResults& a, const RunResults& b, const model::TaskGroup& group) {
    return a.group(group.name()).since() == b.group(group.name()).since();
}

// The snapshot's own cancellations are not undone.
std::set<int64_t> cancelled_indexes(const model::RunControls& controls, const std::string& group) {
    const auto found = controls.groups().find(group);
    if (found == controls.groups().end()) return {};
    return {found->second.cancelled().begin(), found->second.cancelled().end()};
}

// What the previous state knows about a restored run.
struct LaterRun {
    std::optional<RunResults> results;
    RowPtr<Runs> record;  // null unless it has ended
};

LaterRun find_later_run(const State& previous, const model::Job& job, const RunResults& own) {
    LaterRun later;
    const auto count_same = [&](const RunResults& results) {
        return std::ranges::count_if(job.task_groups(),
                                     [&](const auto& group) { return is_same_run(own, results, group); });
    };
    for (const auto& record : previous.runs.in(Runs::ByJob, Jobs::key(job))) {
        model::RunProgress progress;
        if (record->job_create_index() != job.create_index() || !progress.ParseFromString(record->progress()))
            continue;
        RunResults results(std::move(progress));
        if (record->progress().empty() && record->job_modify_index() == job.job_modify_index()) {
            results = own;
            for (const auto& group : job.task_groups())
                results.reopen(job, group.name(), 0, RunResults::kAll);
            results.fill_from(job, *record);
        }
        if (const auto same = count_same(results); same > 0)
            later = {std::move(results), same == job.task_groups_size() ? record : nullptr};
    }
    if (const auto summary = previous.summaries.get(Jobs::key(job)))
        if (RunResults results(summary->progress()); count_same(results) > 0)
            later.results = std::move(results);
    return later;
}

// Returns the group's results after the restore. Cancelling is undone with the job, unless the work must not
// start twice.
model::RunProgress::Group merge_results(const model::Job& job, const model::TaskGroup& group,
                                        const RunResults& own, const RunResults& later,
                                        const model::RunControls& controls, std::string_view run_outcome) {
    const auto& name = group.name();
    model::RunProgress progress;
    *(*progress.add_groups() = own.group(name)).mutable_node_ids() = later.group(name).node_ids();
    RunResults merged(std::move(progress));
    const bool cancelled = run_outcome == model::kRunCancelled, once = !model::allows_requeue(group);
    const auto cancelled_before = cancelled_indexes(controls, name);
    for (int index = 0; index < merged.size(job, group); ++index) {
        auto result = later.at(name, index);
        const int64_t attempts = result.attempts();
        if (cancelled && once && result.outcome().empty() && attempts > 0)
            result.set_outcome(std::string(model::kRunCancelled));
        const bool undone = result.outcome() == model::kRunCancelled && !once &&
                            !cancelled_before.contains(index) && (cancelled || run_outcome.empty());
        const auto& saved = own.at(name, model::runs_on_every_node(job.type())
                                             ? own.index_of_node(name, later.group(name).node_ids(index))
                                             : index);
        if (result.outcome().empty() || undone) result = saved;
        merged.edit(name, index, index + 1, [&](IndexResult& out) {
            result.set_first(index);
            result.set_since(out.since());
            result.set_attempts(std::max(attempts, saved.attempts()));
            out = result;
        });
    }
    return merged.group(name);
}

// Returns true if the record describes all of the job's indexes, and none is left to run.
bool record_holds(const model::Run& record, const model::Job& job, const RunResults& results,
                  const model::RunControls& controls) {
    int64_t unrecorded = 0;
    for (const auto& [status, count] : record.counts()) unrecorded -= count;
    for (const auto& group : job.task_groups()) {
        unrecorded += results.size(job, group);
        const auto cancelled = cancelled_indexes(controls, group.name());
        for (int64_t index = 0; index < results.size(job, group); ++index) {
            if (job.stop() || cancelled.contains(index)) continue;
            const auto& outcome = results.at(group.name(), index).outcome();
            if (outcome.empty() || (record.counts().contains(std::string(model::kRunCancelled)) &&
                                    record.status() != model::kRunFailed &&
                                    record.status() != model::kRunSucceeded && is_requeued(outcome, group)))
                return false;
        }
    }
    return unrecorded == 0 && record.status() != model::kRunSkipped &&
           (!record.counts().empty() || record.status() != model::kRunCancelled);
}

// The snapshot may still want to reschedule failures whose later attempts have been garbage-collected.
void close_collected_failures(StateWriter& w, const State& previous, const model::Job& job) {
    for (const auto& record : w.state().job_allocs(job.namespace_(), job.id())) {
        if (record->brief.client_status != model::kAllocClientFailed || record->brief.server_terminal)
            continue;
        // An earlier restore may have brought it back.
        const auto known = previous.alloc(record->brief.id);
        if (known && known->brief.stop_reason != model::STOP_INDEX_FINISHED) continue;
        change_alloc(w, record,
                     [&](model::Allocation& alloc) { mark_stopped(w, alloc, model::STOP_INDEX_FINISHED); });
    }
}

// `record` is the snapshot's record of the run, or null if it had not ended.
void carry_over_run(StateWriter& w, const State& previous, const model::Job& job, RowPtr<Runs> record) {
    const JobId id = {job.namespace_(), job.id()};
    const RunResults own(w.state(), job, w.summary(id));
    const auto later = find_later_run(previous, job, own);
    model::RunProgress progress;
    for (const auto& group : job.task_groups())
        *progress.add_groups() =
            later.results && is_same_run(own, *later.results, group)
                ? merge_results(job, group, own, *later.results, w.summary(id)->controls(),
                                later.record ? later.record->status() : "")
                : own.group(group.name());
    const RunResults merged(std::move(progress));
    w.put_results(id, merged);
    if (later.record && record_holds(*later.record, job, merged, w.summary(id)->controls())) {
        if (!record) close_collected_failures(w, previous, job);
        record = later.record;
    } else if (record && job.stop() && std::ranges::any_of(job.task_groups(), [&](const auto& group) {
                   return merged.count(job, group, model::kRunSucceeded) >
                          own.count(job, group, model::kRunSucceeded);
               })) {
        // The run had been started again, and the snapshot's record lacks those results.
        record = std::make_shared<const model::Run>(run_of(w.state(), job, w.summary(id)));
    }
    if (record) w.put_outcome(id, record->status());

    // The job's newest record must be that of its current run.
    const auto newest = latest_run_record(w.state(), id.first, id.second);
    if (record && newest && newest->sequence() == record->sequence() &&
        newest->finish_time() == record->finish_time())
        return;
    if (later.record && w.state().runs.get(Runs::key(*later.record)) == later.record)
        w.remove<Runs>(Runs::key(*later.record));
    if (record) w.put_run_record(*record);
}

}  // namespace

void carry_over_runs(StateWriter& w, const State& previous) {
    if (!has(w.state(), Feature::RunResults)) return;
    w.record_results();
    const State saved = w.state();
    w.state().runs = previous.runs;
    // Records go with their namespace.
    previous.namespaces.each([&](std::string_view name, const auto&) {
        if (!saved.namespaces.get(name)) remove_run_records(w, std::string(name));
    });
    saved.runs.each([&](std::string_view, const RowPtr<Runs>& record) {
        if (!previous.namespaces.get(record->namespace_())) w.put<Runs>(record);
    });
    saved.jobs.each([&](std::string_view key, const JobPtr& job) {
        const auto summary = saved.summaries.get(key);
        if (!is_run(*job) || !summary) return;
        carry_over_run(
            w, previous, *job,
            summary->outcome().empty() ? nullptr : latest_run_record(saved, job->namespace_(), job->id()));
    });
}

}  // namespace drover::server
