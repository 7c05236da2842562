// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/run_notes.h"

#include "model/job_compare.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/runs.h"

namespace drover::server {

std::vector<std::string> run_notes(const State& state, const model::Job& existing, const model::Job& job) {
    const auto summary = state.summary(job.namespace_(), job.id());
    if (!summary || !is_run(existing) || !is_run(job) || existing.stop() || job.stop()) return {};
    const bool changed = model::spec_changed(existing, job);
    std::vector<std::string> notes;
    for (const auto& group : existing.task_groups())
        if (const auto* after = model::find_group(job, group.name()); after && after->count() < group.count())
            notes.push_back(
                fmt::format("this update lowers the count of group {:?} from {} to {}, and drops the results "
                            "of the other indexes",
                            group.name(), group.count(), after->count()));
    if (const auto& outcome = summary->outcome(); !outcome.empty()) {
        const bool adds_work = changed && !std::ranges::all_of(job.task_groups(), [&](const auto& group) {
                                   return keeps_progress(existing, job, group.name()) &&
                                          group.count() <= model::find_group(existing, group.name())->count();
                               });
        // A sysbatch job also runs on the nodes that have joined since.
        if (adds_work || outcome == model::kRunSkipped || model::runs_on_every_node(job.type())) return notes;
        notes.push_back(fmt::format(
            "job {0:?} has already ended ({1}), so nothing is started. To run it again: drover job "
            "retry {2}{0}",
            job.id(), outcome, outcome == model::kRunSucceeded ? "-all " : ""));
        return notes;
    }
    if (!changed) return {};
    int64_t replaced = 0, repeated = 0;
    const auto run = run_of(state, existing, summary.get());
    for (const auto& group : existing.task_groups()) {
        const bool replaces =
            model::group_update(existing, job, group.name()) == model::GroupUpdate::Destructive;
        const auto* after = model::find_group(job, group.name());
        const bool repeats = after && !keeps_progress(existing, job, group.name());
        for (const auto& range : run.indexes()) {
            const int64_t count = range.group() == group.name() ? range.last() - range.first() + 1 : 0;
            const int64_t removed =
                std::clamp<int64_t>(range.last() + 1 - (after ? after->count() : 0), 0, count);
            if (range.status() == model::kRunRunning) replaced += replaces ? count : removed;
            if (repeats && model::is_outcome(range.status())) repeated += count;
        }
    }
    const auto allocations = [](int64_t count, std::string_view kind) {
        return fmt::format("{} {} allocation{}", count, kind, count == 1 ? "" : "s");
    };
    if (replaced > 0)
        notes.push_back(fmt::format(
            "this update stops {} of batch job {:?}{}. To run beside it instead, use another job ID or "
            "`drover "
            "submit`",
            allocations(replaced, "running"), job.id(),
            existing.submitter().empty() ? "" : fmt::format(", which {:?} submitted", existing.submitter())));
    if (repeated > 0)
        notes.push_back(fmt::format("this update runs {} again", allocations(repeated, "finished")));
    return notes;
}

}  // namespace drover::server
