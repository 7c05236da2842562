// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/covered_jobs.h"

#include "model/status.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"

namespace drover::server {

uint64_t CoveredJobs::request_of(const model::Job& job, const model::Evaluation& blocked) {
    std::string request = fmt::format("{} {} {}", job.namespace_(), job.type(), job.node_pool());
    if (job.type() == model::kJobTypeService) request += fmt::format(" {}", job.priority());
    for (const auto& group : job.task_groups()) {
        const auto failed = blocked.failed_tg_allocs().find(group.name());
        if (failed == blocked.failed_tg_allocs().end()) continue;
        request += fmt::format("\n{} {}", group.gang(),
                               group.gang().empty() ? 0 : failed->second.coalesced_failures());
        for (const auto& task : group.tasks()) {
            request += '\0';
            task.resources().AppendToString(&request);
        }
    }
    return std::hash<std::string>()(request);
}

bool CoveredJobs::contains(const State& state, uint64_t request, const model::Job& job,
                           const model::Evaluation& blocked) {
    const uint64_t index =
        std::max({state.table(TableId::Allocs), state.table(TableId::Nodes), state.table(TableId::Quotas),
                  state.table(TableId::Namespaces), state.table(TableId::Config)});
    if (std::exchange(index_, index) != index) by_request_.clear();
    const auto [known, fresh] = by_request_.try_emplace(request);
    if (fresh) known->second = is_covered(state, job, blocked);
    return known->second;
}

}  // namespace drover::server
