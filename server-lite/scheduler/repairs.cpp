// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/repairs.h"

#include "base/clock.h"
#include "model/node_conditions.h"
#include "model/status.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

constexpr size_t kRepairsMax = 1024;  // each copies a node

// Undoes everything that describe_outage() reports.
model::Node repaired_copy(model::Node node) {
    node.set_status(std::string(model::kNodeStatusReady));
    node.set_scheduling_eligibility(std::string(model::kNodeEligible));
    node.clear_drain_strategy();
    node.clear_maintenance();
    return model::without_conditions(std::move(node));
}

}  // namespace

std::string describe_outage(const model::Node& node, const model::Job& job, int64_t now) {
    const auto it = [&](std::string_view what) { return fmt::format("node {} {}", node.name(), what); };
    const auto time = [](int64_t at) { return format_rfc3339(at / kSecond * kSecond); };
    const auto& maintenance = node.maintenance();
    if (!maintenance.has_drain_spec() && maintenance.end_at() > now)
        return it("is in maintenance until " + time(maintenance.end_at()));
    if (node.status() != model::kNodeStatusReady) return it("is " + node.status());
    if (!node_ready(node)) return it(node.has_drain_strategy() ? "is draining" : "is ineligible");
    if (node.has_maintenance())
        return it("takes only work that ends before its drain at " + time(maintenance.start_at()));
    auto conditions = model::conditions_of(node);
    std::ranges::stable_partition(conditions, [&](const model::NodeCondition& condition) {
        return std::ranges::any_of(job.task_groups(),
                                   [&](const auto& group) { return model::may_withhold(group, condition); });
    });
    for (const auto& condition : conditions)
        if (condition.rule().withheld != model::Withheld::Nothing) return it(condition.rule().clause);
    return "";
}

RepairedCluster repair_nodes(const State& state, const model::Job& job, int64_t now) {
    RepairedCluster out{state, {}};
    size_t examined = 0;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (!in_pool(job, *node) || !in_datacenters(job, *node) || describe_outage(*node, job, now).empty())
            return true;
        const auto repaired = std::make_shared<const model::Node>(repaired_copy(*node));
        const auto suits = [&](const model::TaskGroup& group) {
            return GroupFeasibility(job, group, &state).reason(*repaired).empty();
        };
        if (std::ranges::any_of(job.task_groups(), suits)) {
            out.state.nodes.put(repaired);
            out.nodes.push_back(node);
        }
        return ++examined < kRepairsMax;
    });
    return out;
}

}  // namespace drover::server
