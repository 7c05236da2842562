// SPDX-License-Identifier: Apache-2.0
// Resolves dependencies between jobs. The log entry that ends a job also releases or skips its dependents, so
// neither a leader change nor garbage collection can come in between.
#include "server-lite/runs/dependencies.h"

#include "base/hex.h"
#include "crypto/digest.h"
#include "model/dependencies.h"
#include "server-lite/fsm/apply_parts.h"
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
}

void StateWriter::resolve_dependencies() {
    if (s_.dependents.empty()) return;
    std::vector<JobId> open(stale_.begin(), stale_.end());
    while (!open.empty()) {
        const JobId id = std::move(open.back());
        open.pop_back();
        const auto ended = s_.job(id.first, id.second);
        if (ended && ended->status() != model::kJobStatusDead) continue;
        const auto dependents = dependents_of(s_, id);
        if (dependents.empty()) continue;
        // Below Feature::Runs, job_outcome() does not see the summaries that this command has changed.
        const bool skipped = model::dependencies_status(summary(id)) == model::kDependencyUnsatisfiable;
        const auto outcome = skipped ? model::kOutcomeSkipped : job_outcome(s_, id, summary(id));
        if (outcome.empty()) continue;
        for (const auto& name : dependents)
            if (const auto job = s_.job(id.first, name); job && resolve_dependency(*job, id.second, outcome))
                open.emplace_back(id.first, name);
    }
}

bool StateWriter::resolve_dependency(const model::Job& job, const std::string& on, std::string_view outcome) {
    const JobId id = {job.namespace_(), job.id()};
    auto& edited = edit_summary(id);
    unindex_dependencies(s_, edited);
    for (auto& dependency : *edited.mutable_dependencies())
        if (dependency.job_id() == on) model::resolve_dependency(dependency, outcome, time_);
    index_dependencies(s_, edited);
    if (job.stop() || model::is_periodic(job) || model::is_parameterized(job)) return false;
    const auto status = model::dependencies_status(&edited);
    if (status == model::kDependencyMet)
        put_eval(pending_eval(job, model::kTriggerJobRegister, derived_eval_id("dependencies", job, index_)));
    refresh_status(id);
    refresh_outcome(id);
    return status == model::kDependencyUnsatisfiable;
}

}  // namespace drover::server
