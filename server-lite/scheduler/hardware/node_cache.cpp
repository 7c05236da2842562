// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/node_cache.h"

#include <unordered_map>

#include "server-lite/scheduler/hardware/constraints.h"
#include "server-lite/scheduler/hardware/device_match.h"

namespace drover::server {
namespace {

std::string kind_key(const model::Node& node, const Hardware& hardware) {
    std::set<std::string> has;
    for (const auto& [name, driver] : node.drivers())
        has.insert(fmt::format("driver {:?} {}", name, driver.detected() && driver.healthy()));
    for (const auto& network : node.node_resources().networks())
        has.insert(fmt::format("{:?}", network.mode()));
    for (const auto& network : node.node_resources().node_networks())
        has.insert(fmt::format("{:?}", network.mode()));
    for (const auto& group : node.node_resources().devices())
        has.insert(fmt::format("{:?} {} {} {} {} {}", device_key(group, ""),
                               std::ranges::count_if(group.instances(), &model::NodeDevice::healthy),
                               group.sharing().replicas(), group.sharing().memory_mb(), group.device_class(),
                               group.config_schema().empty()));
    // With these, it also matters which devices are healthy.
    if (hardware.has_valid_sets || hardware.has_relatives) has.insert(std::to_string(hardware.layout_hash));
    if (!address_of(node, "default").empty()) has.insert("address");
    auto key = fmt::format("{} {:?} {:?} {}", node.computed_class(), node.datacenter(), node.node_pool(),
                           node_ready(node));
    for (const auto& one : has) key += one;
    return key;
}

void add_accelerators(const model::Node& node, NodeCache& cache) {
    for (const auto& group : node.node_resources().devices()) {
        if (!model::is_accelerator(group) || group.instances().empty()) continue;
        cache.accelerator_types.insert(group.type());
        int& fewest =
            cache.devices_per_card.try_emplace({group.vendor(), group.type(), group.name()}, INT_MAX)
                .first->second;
        // A part whose parent has another type is no fraction of anything that a limit on its own type
        // counts.
        if (const auto* parents = model::parent_group(node.node_resources(), group);
            parents != nullptr && parents->type() != group.type())
            fewest = 1;
        for (const auto& device : group.instances())
            if (fewest > 1)
                fewest = std::min(fewest, model::parts_of_card(node, model::identity_of(group, device)));
    }
}

void add_conditions(NodeCache::Entry& entry) {
    auto conditions = model::conditions_of(*entry.node);
    entry.disk_pressure =
        std::ranges::count(conditions, model::ConditionKind::DiskPressure, &model::NodeCondition::kind) > 0;
    std::erase_if(conditions, [](const model::NodeCondition& one) {
        return !one.rule().label && one.kind != model::ConditionKind::AddressGone;
    });
    if (!conditions.empty())
        entry.conditions = std::make_shared<model::NodeConditions>(std::move(conditions));
}

// Builds the cache for `state`, reusing the entries in `last` for unchanged nodes. Stored nodes are immutable
// and the cache keeps them alive, so an equal pointer means an unchanged node.
NodeCache updated_cache(const NodeCache& last, const State& state) {
    NodeCache out;
    out.of = state.nodes;
    out.entries.reserve(state.nodes.size());
    std::unordered_map<std::string, size_t> numbers;
    const auto kind_of = [&](const std::string& key, const model::Node& node) {
        const auto [number, fresh] = numbers.try_emplace(key, out.kinds.size());
        if (fresh) out.kinds.push_back({key, &node});
        ++out.kinds[number->second].nodes;
        return number->second;
    };
    auto old = last.entries.begin();
    state.nodes.each([&](std::string_view id, const NodePtr& node) {
        while (old != last.entries.end() && old->node != node && old->id <= id) ++old;
        if (old != last.entries.end() && old->node == node) {
            out.entries.emplace_back(*old).kind = kind_of(last.kinds[old->kind].key, *node);
            ++old;
        } else {
            const auto hardware = std::make_shared<const Hardware>(hardware_of(*node));
            out.entries.push_back({node, node->id(), model::available(*node), node->node_max_allocs(),
                                   kind_of(kind_key(*node, *hardware), *node), hardware});
            out.entries.back().has_gpus = out.entries.back().hardware->accelerators > 0;
            out.entries.back().has_maintenance = node->has_maintenance();
            add_conditions(out.entries.back());
        }
    });
    for (const auto& kind : out.kinds) add_accelerators(*kind.sample, out);
    return out;
}

}  // namespace

std::shared_ptr<const NodeCache> node_cache_of(const State& state) {
    thread_local auto last = std::make_shared<const NodeCache>();
    if (!last->of.same_as(state.nodes)) last = std::make_shared<const NodeCache>(updated_cache(*last, state));
    return last;
}

}  // namespace drover::server
