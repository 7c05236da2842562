// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/hardware.h"

#include <boost/container_hash/hash.hpp>

#include "base/strings.h"
#include "model/device_model.h"
#include "model/devices.h"
#include "model/image_tasks.h"
#include "model/node_faults.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/fit.h"

namespace drover::server {
namespace {

size_t device_model_hash(const model::NodeDeviceResource& group) {
    const std::hash<std::string> hash;
    size_t sum = hash(device_key(group, group.sharing().SerializeAsString())) + group.config_schema().size();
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

// Links parents and their parts. A part shares its parent's faults, and a parent those of all its parts.
void resolve_relatives(Hardware& hardware) {
    const auto has_parent = [](const auto& device) { return !device.info->parent().empty(); };
    if (std::ranges::none_of(hardware.devices, has_parent)) return;
    std::map<std::pair<std::string_view, std::string_view>, size_t> by_id;
    for (const auto& group : hardware.groups)
        for (size_t at = group.first; at < group.end; ++at)
            by_id.try_emplace({group.info->plugin(), hardware.devices[at].info->id()}, at);
    const auto relate = [&](size_t one, size_t other) {
        auto& device = hardware.devices[one];
        device.relatives.push_back(other);
        device.usable = device.usable && hardware.devices[other].info->healthy();
        device.resetting =
            device.resetting || hardware.devices[other].info->state() == model::kDeviceResetting;
    };
    for (const auto& group : hardware.groups)
        for (size_t at = group.first; at < group.end; ++at) {
            const auto parent = by_id.find({group.info->plugin(), hardware.devices[at].info->parent()});
            if (parent == by_id.end() || parent->second == at) continue;
            relate(at, parent->second);
            relate(parent->second, at);
            hardware.has_relatives = true;
        }
}

size_t device_layout_hash(const Hardware& hardware) {
    size_t hash = 0;
    for (const auto& group : hardware.groups)
        boost::hash_combine(hash,
                            std::tuple(group.model_hash, group.end, group.whole_cards, group.accelerator,
                                       group.valid_sets ? group.valid_sets->hash() : 0));
    for (const auto& one : hardware.devices)
        boost::hash_combine(hash, std::tie(one.usable, one.resetting, one.link, one.numa, one.pci_switch,
                                           one.links, one.relatives));
    // The models' hashes already cover which devices lack CDI.
    if (hardware.has_cdi_gaps)
        boost::hash_combine(hash, hardware.node->attributes().contains(model::kDockerServedBy));
    return hash;
}

// Marks the group's devices, which begin at `first`, that its plugin reports as lacking CDI.
void mark_cdi_gaps(const model::NodeDeviceResource& group, size_t first, Hardware& out) {
    const bool all = group.attributes().contains("cdi_missing");
    const auto listed = group.attributes().find(model::kCdiMissingIds);
    if (!all && listed == group.attributes().end()) return;
    const auto ids = all ? std::vector<std::string>() : split(listed->second.string(), ',');
    for (auto& device : std::span(out.devices).subspan(first))
        device.lacks_cdi = all || std::ranges::count(ids, device.info->id()) > 0;
    out.has_cdi_gaps = true;
}

void add_devices(const model::Node& node, int only_numa, Hardware& out) {
    std::map<std::string_view, int> numbers;
    const auto number = [&numbers](const std::string& name) {
        return name.empty() ? Hardware::kUnknown
                            : numbers.try_emplace(name, static_cast<int>(numbers.size())).first->second;
    };
    for (const auto& group : node.node_resources().devices()) {
        const size_t first = out.devices.size();
        for (const auto& device : group.instances()) {
            const auto& place = device.locality();
            auto& added = out.devices.emplace_back(
                Hardware::Device{device_key(group, device.id()), gpu_key(node.id(), device.id()), &device,
                                 number(place.link_group()),
                                 place.has_numa_node() ? static_cast<int>(place.numa_node()) : only_numa,
                                 number(place.pci_switch())});
            added.usable = device.healthy();
            added.resetting = device.state() == model::kDeviceResetting;
            added.shared_between_namespaces = model::may_share_between_namespaces(group);
            out.has_resetting = out.has_resetting || added.resetting;
        }
        mark_cdi_gaps(group, first, out);
        out.groups.push_back({&group, first, out.devices.size(), device_memory_mb(group),
                              !model::is_last_resort(node, group), model::is_accelerator(group),
                              device_model_hash(group)});
        if (auto& added = out.groups.back();
            (added.parents = model::parent_group(node.node_resources(), group)) != nullptr)
            boost::hash_combine(added.model_hash, device_model_hash(*added.parents));
        if (!group.has_valid_sets()) continue;
        out.groups.back().valid_sets.emplace(group, first);
        out.has_valid_sets = true;
    }
    resolve_device_links(out.devices);
    resolve_relatives(out);
    for (const auto& group : out.groups)
        if (group.is_accelerator_capacity()) out.accelerators += group.end - group.first;
    out.layout_hash = device_layout_hash(out);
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

    out.node = &node;
    add_devices(node, only, out);
    return out;
}

std::optional<size_t> Hardware::find(const std::string& key, const HeldDevice& held) const {
    if (const auto found = std::ranges::find(devices, key, &Device::key); found != devices.end())
        return static_cast<size_t>(found - devices.begin());
    return held.identity ? model::DeviceList(*node).find(*held.identity) : std::nullopt;
}

void Hardware::take(size_t device, int64_t parts, std::span<int64_t> free) const {
    free[device] = std::max<int64_t>(0, free[device] - parts);
    for (const size_t relative : devices[device].relatives) free[relative] = 0;
}

// An image has no driver libraries, and the oci plugin adds them only through CDI.
bool Hardware::restricts_to_cdi(const model::Task& task) const {
    return has_cdi_gaps &&
           (task.driver() == model::kOciDriver ||
            (task.driver() == model::kDockerDriver && node->attributes().contains(model::kDockerServedBy)));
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
    for (const auto& device : devices) out.push_back(device.usable ? kDeviceParts : 0);
    for (const auto& [key, held] : usage.devices) {
        if (const auto at = find(key, held)) {
            take(*at, held.parts, out);
        } else if (held.identity) {
            const model::DeviceList listed(*node);
            for (size_t i = 0; i < devices.size(); ++i)
                if (model::is_same_card(listed.all()[i], *held.identity)) out[i] = 0;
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
