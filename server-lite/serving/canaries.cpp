// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/canaries.h"

#include "model/status.h"

namespace drover::server {

bool awaits_promotion(const model::DeploymentState& group) {
    return group.desired_canaries() > 0 && !group.promoted();
}

int64_t wanted_healthy(const model::DeploymentState& group) {
    return awaits_promotion(group) ? group.desired_canaries() : group.desired_total();
}

int64_t healthy_canaries(const State& state, const model::Deployment& deployment, std::string_view group) {
    int64_t healthy = 0;
    for (const auto& record : state.job_allocs(deployment.namespace_(), deployment.job_id())) {
        const auto& alloc = *record->alloc;
        healthy += alloc.deployment_id() == deployment.id() && alloc.task_group() == group &&
                   !model::terminal(alloc) && alloc.deployment_status().canary() &&
                   alloc.deployment_status().healthy();
    }
    return healthy;
}

std::string running_description(const model::Deployment& deployment) {
    bool waits = false, by_itself = true;
    for (const auto& [name, group] : deployment.task_groups()) {
        if (!awaits_promotion(group)) continue;
        waits = true;
        by_itself &= group.auto_promote();
    }
    if (!waits) return "Deployment is running";
    return by_itself ? "Deployment is running pending automatic promotion"
                     : "Deployment is running but requires manual promotion";
}

}  // namespace drover::server
