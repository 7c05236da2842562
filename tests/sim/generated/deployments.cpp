// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/deployments.h"

#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

void check_failed_deployments(Ledger& ledger, const State& before, const State& state) {
    state.deployments.each([&](std::string_view id, const DeploymentPtr& failed) {
        if (!failed->status_description().starts_with("Failed due to progress deadline")) return;
        const auto running = before.deployment(std::string(id));
        const auto job = before.job(failed->namespace_(), failed->job_id());
        if (!running || running->status() != model::kDeploymentRunning || !job ||
            job->type() != model::kJobTypeService || state.restored != before.restored)
            return;
        const auto& groups = running->task_groups();
        const bool proven = std::all_of(groups.begin(), groups.end(),
                                        [](const auto& group) { return group.second.healthy_allocs() > 0; });
        const auto is_well = [&](const AllocPtr& record) {
            const auto& alloc = record->brief;
            if (alloc.terminal())
                return !record->alloc->next_allocation().empty() ||
                       (alloc.client_status != model::kAllocClientFailed && alloc.healthy.value_or(true));
            return alloc.deployment_id == id && alloc.healthy.value_or(false);
        };
        const bool lacks_only_capacity =
            proven && has_eval(before, *job, model::kEvalStatusBlocked) &&
            std::ranges::all_of(before.job_allocs(job->namespace_(), job->id()), is_well);
        ledger.check("a proven version waits for capacity", !lacks_only_capacity, job->id());
    });
}

}  // namespace drover::server::sim::generated
