// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/gang_checks.h"

#include "model/gangs.h"
#include "model/status.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::server::sim {

// The simulated jobs have one group each.
GangFindings check_gangs_and_arrays(const State& state) {
    GangFindings out;
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        if (job->task_groups().empty() || job->stop()) return;
        const auto& group = job->task_groups(0);
        const bool together = model::recovers_together(*job, group.name());
        if (!together && !group.has_max_concurrent()) return;
        const auto& topology = model::gang_policy(*job, group.gang()).required_topology();
        int64_t live = 0, complete = 0, failed = 0;
        uint64_t oldest = UINT64_MAX, leader = 0;  // create indexes
        std::set<std::optional<std::string>> domains;
        for (const auto& record : state.job_allocs(job->namespace_(), job->id())) {
            const auto& alloc = record->brief;
            if (alloc.server_terminal || !record->alloc->next_allocation().empty()) continue;
            if (alloc.client_terminal) {
                ++(alloc.client_status == model::kAllocClientComplete ? complete : failed);
                continue;
            }
            ++live;
            oldest = std::min(oldest, alloc.create_index);
            if (model::alloc_index(alloc.name) == 0) leader = alloc.create_index;
            if (const auto node = state.node(alloc.node_id)) domains.insert(resolve_target(topology, *node));
        }
        const auto expect = [&](bool holds, std::string_view otherwise) {
            if (!holds) out.violations.push_back(fmt::format("{} {}", job->id(), otherwise));
        };
        if (together) {
            expect(oldest >= leader, "has a member that is older than rank 0");
            expect(domains.size() <= 1, "spans several domains");
            if (live + failed > 0 && live + complete < group.count())
                out.incomplete.push_back(job->id() + " is incomplete and holds resources");
        } else {
            expect(live <= group.max_concurrent(), "exceeds max_concurrent");
            expect(job->status() != model::kJobStatusDead || complete + failed == group.count(),
                   "ended early");
        }
    });
    return out;
}

}  // namespace drover::server::sim
