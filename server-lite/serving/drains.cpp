// SPDX-License-Identifier: Apache-2.0
#include "server-lite/serving/drains.h"

#include "base/strings.h"
#include "model/csi.h"
#include "model/node_conditions.h"
#include "model/node_faults.h"
#include "model/status.h"

namespace drover::server {

model::DrainStrategy drain_strategy(const model::DrainSpec& spec, const model::Node& node, int64_t now) {
    model::DrainStrategy strategy;
    strategy.set_deadline(spec.deadline());
    strategy.set_ignore_system_jobs(spec.ignore_system_jobs());
    strategy.set_started_at(node.has_drain_strategy() ? node.drain_strategy().started_at() : now);
    if (spec.deadline() != 0)  // below 0: at once
        strategy.set_force_deadline(now + std::max<int64_t>(0, spec.deadline()));
    return strategy;
}

bool drains_last(const AllocRecord& record) {
    return record.job->type() == model::kJobTypeSystem ||
           model::runs_csi_node_plugin(*record.job, record.alloc->task_group());
}

bool stays_on_node(const model::Allocation& alloc) {
    return !model::terminal(alloc) && !alloc.desired_transition().migrate();
}

bool is_drained_without_room(const State& state, const AllocRecord& record) {
    if (!record.brief.client_terminal || record.brief.stop_reason != model::STOP_MIGRATING) return false;
    const auto node = state.node(record.brief.node_id);
    return record.alloc->next_allocation().empty() && (!node || !node_ready(*node));
}

bool has_evacuated_device(const State& state, const AllocRecord& record) {
    const auto node = state.node(record.brief.node_id);
    if (is_cut_off(node.get()) || !node->attributes().contains(model::kEvacuatedDevices)) return false;
    const auto ids = split(node->attributes().at(model::kEvacuatedDevices), ',');
    for (const auto& [name, task] : record.alloc->allocated_resources().tasks())
        for (const auto& given : task.devices())
            if (std::ranges::find_first_of(ids, given.device_ids()) != ids.end()) return true;
    return false;
}

bool has_evacuated_address(const model::Node& node, const AllocRecord& record) {
    const auto listed = node.attributes().find(model::kEvacuatedAddresses);
    if (is_cut_off(&node) || listed == node.attributes().end()) return false;
    const auto own = model::port_addresses(*record.alloc);
    return std::ranges::any_of(split(listed->second, ','), [&](const auto& ip) { return own.contains(ip); });
}

bool asks_for_evacuation(const model::Node& node) {
    return node.attributes().contains(model::kEvacuatedDevices) ||
           node.attributes().contains(model::kEvacuatedAddresses);
}

}  // namespace drover::server
