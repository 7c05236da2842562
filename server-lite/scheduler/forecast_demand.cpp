// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/forecast_demand.h"

#include "model/status.h"

namespace drover::server {

ForecastDemand::ForecastDemand(const State& state, const model::Job& of, const model::Evaluation& failed)
    : job(of) {
    std::map<std::string_view, GroupCounts> members;
    for (const auto& group : job.task_groups()) {
        const auto failure = failed.failed_tg_allocs().find(group.name());
        if (failure == failed.failed_tg_allocs().end()) continue;
        const auto group_need = Amounts::needed_by(group);
        if (groups.empty()) need = group_need;
        need.lower_to(group_need);
        groups.push_back(&group);
        if (group.gang().empty()) {
            allocations = 1;
            steps.push_back({state, job, {{&group, 1}}});
            continue;
        }
        const int64_t count = failure->second.coalesced_failures() + 1;
        gangs[group.gang()] += static_cast<size_t>(count);
        members[group.gang()][&group] = count;
    }
    for (auto& [name, counts] : members) steps.push_back({state, job, std::move(counts)});
    for (const auto& [name, size] : gangs) allocations = std::min(allocations, size);
}

bool ForecastDemand::is_fellow_member(const AllocRecord& record) const {
    if (record.brief.job_id != job.id() || record.brief.ns != job.namespace_()) return false;
    const auto* group = model::find_group(job, record.alloc->task_group());
    return group && gangs.contains(group->gang()) && !record.brief.server_terminal &&
           record.job->version() == job.version();
}

}  // namespace drover::server
