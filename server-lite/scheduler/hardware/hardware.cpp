// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/hardware.h"

#include <boost/container_hash/hash.hpp>

#include "model/devices.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/state/request_mix.h"

namespace drover::server {
namespace {

size_t device_model_hash(const model::NodeDeviceResource& group) {
    const std::hash<std::string> hash;
    size_t sum = hash(device_key(group, group.sharing().SerializeAsString()));
    for (const auto& [name, value] : group.attributes())
        sum += hash(pair_key(name, value.SerializeAsString()));
    return sum;
}

void resolve_device_links(std::vector<Hardware::Device>& devices) {
    constexpr size_t kDevicesMax = 256;  // the result is quadratic in size
    if (devices.size() > kDevicesMax) return;
    for (auto& device : devices) {
        const auto& links = device.info->locality().links();
        if (links.empty()) continue;
        for (const auto& peer : devices) {
            const auto found = links.find(peer.info->id());
            device.links.push_back(static_cast<uint8_t>(
                found == links.end() ? 0 : std::min<uint32_t>(found->second, UINT8_MAX)));
        }
    }
}

size_t device_layout_hash(const Hardware& hardware) {
    size_t hash = 0;
    for (const auto& group : hardware.groups)
        boost::hash_combine(hash, std::tuple(group.model_hash, group.end, group.whole_cards));
    for (const auto& one : hardware.devices)
        boost::hash_combine(hash,
                            std::tuple(one.info->healthy(), one.link, one.numa, one.pci_switch, one.links));
    return hash;
}

bool is_less_than_a_card(const model::NodeDeviceResource& group) {
    const auto kind = group.attributes().find("kind");
    return kind != group.attributes().end() &&
           (kind->second.string() == "partition" || kind->second.string() == "integrated");
}

}  // namespace

int64_t device_memory_mb(const model::NodeDeviceResource& group) {
    const auto found = group.attributes().find("memory");
    if (found == group.attributes().end()) return group.sharing().memory_mb();
    const auto& size = found->second;
    return model::size_in_mib(fmt::format("{}{}",
                                          size.has_int_() ? static_cast<double>(size.int_()) : size.float_(),
                                          size.unit()))
        .value_or(0);
}

Hardware hardware_of(const model::Node& node) {
    Hardware out;
    const auto& topology = node.node_resources().processors().topology();
    for (int i = 0; i < topology.node_ids_size(); ++i)
        out.numa_nodes.push_back({static_cast<int>(topology.node_ids(i)), i < topology.memory_mb_size()
                                                                              ? topology.memory_mb(i)
                                                                              : Hardware::kUnknown});
    if (out.numa_nodes.empty()) out.numa_nodes.push_back({0, Hardware::kUnknown});
    const int only = out.numa_nodes.size() == 1 ? out.numa_nodes[0].id : Hardware::kUnknown;

    std::map<uint64_t, const model::NodeCore*> known;
    for (const auto& core : topology.cores()) known[core.id()] = &core;
    for (const uint32_t id : free_cores(node, {})) {
        auto& core = out.cores.emplace_back(Hardware::Core{id, id, only, Hardware::kUnknown, true});
        if (!known.contains(id)) continue;
        const auto& info = *known[id];
        core = {id, info.has_physical() ? info.physical() : id, static_cast<int>(info.node_id()),
                info.has_l3() ? static_cast<int>(info.l3()) : Hardware::kUnknown, info.grade()};
    }

    std::map<std::string_view, int> numbers, on_card;
    const auto number = [&numbers](const std::string& name) {
        return name.empty() ? Hardware::kUnknown
                            : numbers.try_emplace(name, static_cast<int>(numbers.size())).first->second;
    };
    for (const auto& group : node.node_resources().devices()) {
        const size_t first = out.devices.size();
        for (const auto& device : group.instances()) {
            const auto& place = device.locality();
            if (!place.pci_bus_id().empty()) ++on_card[place.pci_bus_id()];
            out.devices.push_back({device_key(group, device.id()), gpu_key(node.id(), device.id()), &device,
                                   number(place.link_group()),
                                   place.has_numa_node() ? static_cast<int>(place.numa_node()) : only,
                                   number(place.pci_switch())});
        }
        out.groups.push_back({&group, first, out.devices.size(), device_memory_mb(group),
                              !is_less_than_a_card(group), group.type() == kGpuDeviceType,
                              device_model_hash(group)});
        if (out.groups.back().gpu) out.gpus += out.devices.size() - first;
    }
    resolve_device_links(out.devices);
    for (auto& group : out.groups)
        for (const auto& device : group.info->instances())
            group.whole_cards &= on_card[device.locality().pci_bus_id()] < 2;
    out.layout_hash = device_layout_hash(out);
    return out;
}

void Hardware::cache_free_parts(const UsagePtr& usage) const {
    if (usage == cached_usage_) return;
    cached_parts_ = free_parts(*usage);
    cached_usage_ = usage;
}

std::vector<int64_t> Hardware::free_parts(const NodeUsage& usage) const {
    if (&usage == cached_usage_.get()) return cached_parts_;
    std::vector<int64_t> out;
    out.reserve(devices.size());
    for (const auto& device : devices) out.push_back(device.info->healthy() ? kDeviceParts : 0);
    for (const auto& [key, held] : usage.devices) {
        if (const auto found = std::ranges::find(devices, key, &Device::key); found != devices.end()) {
            auto& left = out[static_cast<size_t>(found - devices.begin())];
            left = std::max<int64_t>(0, left - held.parts);
        } else if (!held.card.empty()) {
            for (size_t i = 0; i < devices.size(); ++i)
                if (devices[i].info->locality().pci_bus_id() == held.card) out[i] = 0;
        }
    }
    return out;
}

bool Hardware::has_memory(int numa, int64_t memory_mb, const NodeUsage& usage) const {
    const auto node = std::ranges::find(numa_nodes, numa, &NumaNode::id);
    if (node == numa_nodes.end()) return false;
    const auto bound = usage.bound_memory_mb.find(static_cast<uint32_t>(numa));
    return node->memory_mb == kUnknown ||
           memory_mb <= node->memory_mb - (bound == usage.bound_memory_mb.end() ? 0 : bound->second);
}

}  // namespace drover::server
