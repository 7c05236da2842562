// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/capacity_wait.h"

#include "model/status.h"
#include "server-lite/serving/device_faults.h"
#include "server-lite/serving/service_replicas.h"

namespace drover::server {
namespace {

// Returns true if one of the group's replicas in the deployment is unhealthy, or has no verdict yet.
bool has_unproven_replica(const State& state, const model::Deployment& deployment, const std::string& group) {
    const auto is_unproven = [&](const AllocPtr& record) {
        const auto& alloc = record->brief;
        if (alloc.deployment_id != deployment.id() || record->alloc.task_group() != group) return false;
        if (alloc.client_terminal && lost_its_device(*record->alloc)) return false;
        if (!alloc.healthy) return !alloc.terminal() || is_failed_replica(*record);
        return !*alloc.healthy && record->alloc->next_allocation().empty();
    };
    return std::ranges::any_of(state.job_allocs(deployment.namespace_(), deployment.job_id()), is_unproven);
}

}  // namespace

bool waits_only_for_capacity(const State& state, const model::Deployment& deployment,
                             const std::string& group) {
    const auto lacks_capacity = [&](const EvalPtr& eval) {
        return eval->status() == model::kEvalStatusBlocked && eval->type() == model::kJobTypeService &&
               eval->failed_tg_allocs().contains(group);
    };
    return std::ranges::any_of(state.job_evals(deployment.namespace_(), deployment.job_id()),
                               lacks_capacity) &&
           !has_unproven_replica(state, deployment, group);
}

}  // namespace drover::server
