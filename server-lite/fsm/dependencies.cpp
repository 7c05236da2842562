// SPDX-License-Identifier: Apache-2.0
// Resolves dependencies between jobs. The log entry that ends a job also releases or skips its dependents, so
// neither a leader change nor garbage collection can come in between.
#include "server-lite/runs/dependencies.h"

#include "base/hex.h"
#include "crypto/digest.h"
#include "model/dependencies.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/fsm/run_changes.h"
#include "server-lite/runs/awaited_job.h"
#include "server-lite/state/pending_eval.h"

namespace drover::server {

std::string derived_eval_id(std::string_view purpose, const model::Job& job, uint64_t index) {
    auto id = hex(crypto::sha256(fmt::format("{} {} {}", purpose, index, Jobs::key(job)))).substr(0, 36);
    id[8] = id[13] = id[18] = id[23] = '-';
    return id;
}

void StateWriter::put_dependencies(const JobId& id,
                                   const std::vector<model::DependencyStatus>& dependencies) {
    auto& edited = edit_summary(id);
    unindex_dependencies(s_, edited);
    edited.mutable_dependencies()->Assign(dependencies.begin(), dependencies.end());
    index_dependencies(s_, edited);
    for (const auto& dependency : dependencies)  // finish() then releases the indexes that need not wait
        if (dependency.paired()) stale_.insert({id.first, dependency.job_id()});
}

void StateWriter::resolve_dependencies() {
    if (s_.dependents.empty()) return;
    std::vector<JobId> open(stale_.begin(), stale_.end());
    while (!open.empty()) {
        const JobId id = std::move(open.back());
        open.pop_back();
        const auto dependents = dependents_of(s_, id);
        if (dependents.empty()) continue;
        const auto job = s_.job(id.first, id.second);
        const bool is_dead = !job || job->status() == model::kJobStatusDead;
        // Below Feature::Runs, job_outcome() does not see the summaries that this command has changed.
        const bool skipped =
            is_dead && model::dependencies_status(summary(id)) == model::kDependencyUnsatisfiable;
        AwaitedJob awaited(s_, id, summary(id),
                           skipped ? model::kOutcomeSkipped : job_outcome(s_, id, summary(id)));
        for (const auto& name : dependents)
            if (const auto dependent = s_.job(id.first, name);
                dependent && resolve_dependency(*dependent, awaited))
                open.emplace_back(id.first, name);
    }
}

bool StateWriter::resolve_dependency(const model::Job& job, AwaitedJob& awaited) {
    const JobId id = {job.namespace_(), job.id()};
    std::vector<int64_t> skipped;
    bool changed = false;
    for (int at = 0; at < summary(id)->dependencies_size(); ++at) {
        const auto& known = summary(id)->dependencies(at);
        if (known.job_id() != awaited.id() || known.status() != model::kDependencyWaiting) continue;
        auto dependency = known;
        if (!awaited.resolve(job, dependency, time_, skipped)) continue;
        auto& edited = edit_summary(id);
        unindex_dependencies(s_, edited);
        *edited.mutable_dependencies(at) = std::move(dependency);
        index_dependencies(s_, edited);
        changed = true;
    }
    if (!changed) return false;
    if (!skipped.empty() && summary(id)->outcome().empty()) {
        auto controls = summary(id)->controls();
        auto& indexes = (*controls.mutable_groups())[job.task_groups(0).name()];
        edit_index_list(*indexes.mutable_cancelled(), IndexList(skipped.begin(), skipped.end()), true);
        put_run_controls(id, std::move(controls));
    }
    if (job.stop() || model::is_periodic(job) || model::is_parameterized(job)) return false;
    const auto status = model::dependencies_status(summary(id));
    if (status == model::kDependencyMet)
        put_eval(pending_eval(job, model::kTriggerJobRegister, derived_eval_id("dependencies", job, index_)));
    refresh_status(id);
    refresh_outcome(id);
    return status == model::kDependencyUnsatisfiable || !skipped.empty();
}

}  // namespace drover::server
