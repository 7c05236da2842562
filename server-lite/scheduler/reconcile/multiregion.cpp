// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/multiregion.h"

#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/scheduler/reconcile/rollout.h"

namespace drover::server {

Status fit_to_region(model::Job& job, const std::string& region) {
    const auto& regions = job.multiregion().regions();
    if (regions.empty()) return {};
    const auto own =
        std::find_if(regions.begin(), regions.end(), [&](const auto& one) { return one.name() == region; });
    if (own == regions.end())
        return make_error(Code::InvalidArgument,
                          "the multiregion block of job {:?} does not name this region, {:?}", job.id(),
                          region);
    job.set_region(region);
    if (!own->datacenters().empty()) *job.mutable_datacenters() = own->datacenters();
    if (!own->node_pool().empty()) job.set_node_pool(own->node_pool());
    for (const auto& [key, value] : own->meta()) (*job.mutable_meta())[key] = value;
    for (auto& group : *job.mutable_task_groups())
        if (group.has_count() && group.count() == 0) group.set_count(own->has_count() ? own->count() : 1);
    return {};
}

std::string multiregion_digest(model::Job job) {
    job.clear_region();
    job.clear_datacenters();
    job.clear_node_pool();
    job.clear_priority();  // each region has its own default
    job.clear_stop();
    for (const auto& region : job.multiregion().regions())
        for (const auto& [key, value] : region.meta()) job.mutable_meta()->erase(key);
    for (auto& group : *job.mutable_task_groups()) {
        group.clear_count();
        group.clear_scaling();
    }
    return model::spec_digest(job);
}

std::string multiregion_progress(const State& state, const std::string& ns, const std::string& job_id,
                                 const std::string& digest) {
    for (const auto& job : state.job_versions(ns, job_id)) {
        if (!job->has_multiregion() || multiregion_digest(*job) != digest) continue;
        for (const auto& deployment : state.job_deployments(ns, job_id))
            if (is_of_version(*deployment, *job)) return deployment->status();
        for (const auto& eval : state.job_evals(ns, job_id))
            if (eval->status() == model::kEvalStatusPending &&
                eval->job_modify_index() == job->job_modify_index())
                return std::string(model::kDeploymentPending);
        return std::string(model::kDeploymentSuccessful);  // there was nothing to roll out
    }
    return "";
}

std::string_view multiregion_step(const model::MultiregionStrategy& strategy,
                                  const std::vector<std::string>& statuses, size_t own) {
    const auto is_done = [](const std::string& status) {
        return status == model::kDeploymentBlocked || status == model::kDeploymentSuccessful;
    };
    const auto has_failed = [](const std::string& status) { return status == model::kDeploymentFailed; };
    const auto before = std::span(statuses).first(own);
    if (strategy.on_failure() == "fail_all"
            ? std::ranges::any_of(statuses, has_failed)
            : strategy.on_failure().empty() && std::ranges::any_of(before, has_failed))
        return model::kDeploymentFailed;
    if (statuses[own] == model::kDeploymentBlocked && std::ranges::all_of(statuses, is_done))
        return model::kDeploymentSuccessful;
    const auto busy =
        std::ranges::count_if(before, [&](const auto& one) { return !is_done(one) && !has_failed(one); });
    if (statuses[own] == model::kDeploymentPending &&
        (strategy.max_parallel() == 0 || busy < strategy.max_parallel()))
        return model::kDeploymentRunning;
    return {};
}

}  // namespace drover::server
