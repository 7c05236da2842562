// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/fit.h"

#include "model/device_model.h"
#include "server-lite/scheduler/hardware/hardware.h"

namespace drover::server {
namespace {

struct DeviceHolding {
    const std::string* key;
    const HeldDevice* held;
    std::optional<size_t> index;  // in Hardware::devices, if the node still lists it
    bool is_placed;
};

// Placed devices that the node no longer lists belong to updates in place, and coexist with each other
// already.
bool excludes(const Hardware& hardware, const DeviceHolding& placed, const DeviceHolding& other) {
    if (placed.index && other.index)
        return std::ranges::count(hardware.devices[*placed.index].relatives, *other.index) > 0;
    const bool is_one_gone = placed.index.has_value() != other.index.has_value();
    return is_one_gone && !other.is_placed && placed.held->identity && other.held->identity &&
           model::is_same_card(*placed.held->identity, *other.held->identity);
}

std::string device_conflict(const Hardware& hardware, const NodeUsage& held, const NodeUsage& placed) {
    std::vector<DeviceHolding> all;
    for (const auto* usage : {&placed, &held})
        for (const auto& [key, device] : usage->devices)
            all.push_back({&key, &device, hardware.find(key, device), usage == &placed});
    for (const auto& wanted : std::span(all).first(placed.devices.size())) {
        const bool needs_privacy = wanted.index && !hardware.devices[*wanted.index].shared_between_namespaces;
        int64_t parts = 0;
        bool is_admitted = true;
        for (const auto& other : all) {
            const bool is_same = wanted.index ? wanted.index == other.index : *wanted.key == *other.key;
            if (!is_same && excludes(hardware, wanted, other)) parts += kDeviceParts;
            if (!is_same) continue;
            parts += other.held->parts;
            if (needs_privacy && !other.is_placed)
                for (const auto& tenant : wanted.held->tenants)
                    is_admitted = is_admitted && other.held->admits(tenant);
        }
        if (parts > kDeviceParts) return "device oversubscribed";
        if (!is_admitted) return "device shared with another namespace";
    }
    return {};
}

}  // namespace

Ports reserved_ports(const model::Node& node) {
    Ports out;
    auto add = [&](const std::string& ip, const std::string& text) {
        std::vector<uint16_t> ports;
        model::parse_port_ranges(text, ports);
        for (auto port : ports) out.emplace(ip, port);
    };
    const auto& everywhere = node.reserved_resources().networks().reserved_host_ports();
    if (!everywhere.empty()) add("", everywhere);
    for (const auto& network : node.node_resources().node_networks())
        for (const auto& address : network.addresses())
            if (!address.reserved_ports().empty()) add(address.address(), address.reserved_ports());
    return out;
}

bool port_free(const Ports& used, const Ports& reserved, const std::string& ip, int64_t port) {
    return !used.contains({ip, port}) && !reserved.contains({ip, port}) && !reserved.contains({"", port});
}

std::set<uint32_t> free_cores(const model::Node& node, const NodeUsage& usage) {
    const auto& has = node.node_resources().cpu().reservable_cpu_cores();
    std::set<uint32_t> out(has.begin(), has.end());
    for (auto core : node.reserved_resources().cpu().reserved_cpu_cores()) out.erase(core);
    for (auto core : usage.cores) out.erase(core);
    return out;
}

std::string exhausted(const model::Node& node, const NodeUsage& held, const NodeUsage& placed) {
    if (node.node_max_allocs() > 0 && held.allocs + placed.allocs > node.node_max_allocs()) return "max allocs";
    model::Comparable total = held.used;
    total.add(placed.used);
    if (auto dimension = model::available(node).exhausted_by(total); !dimension.empty())
        return std::string(dimension);
    if (!placed.cores.empty()) {
        auto cores = free_cores(node, held);
        for (auto core : placed.cores)
            if (cores.erase(core) == 0) return "cores";
    }
    if (!placed.ports.empty()) {
        const auto reserved = reserved_ports(node);
        for (const auto& port : placed.ports)
            if (placed.ports.count(port) > 1 || !port_free(held.ports, reserved, port.first, port.second))
                return fmt::format("network: reserved port collision {}:{}", port.first, port.second);
    }
    if (!placed.devices.empty() || !placed.bound_memory_mb.empty()) {
        const auto hardware = hardware_of(node);
        if (auto conflict = device_conflict(hardware, held, placed); !conflict.empty()) return conflict;
        for (const auto& [numa, memory_mb] : placed.bound_memory_mb)
            if (!hardware.has_memory(static_cast<int>(numa), memory_mb, held)) return "memory";
    }
    for (const auto& [id, alone] : placed.writers) {
        const size_t others = placed.writers_of(id) - 1 + held.writers_of(id);
        if (alone ? others > 0 : held.writers.contains({id, true})) return "volume " + id + " has a writer";
    }
    return {};
}

}  // namespace drover::server
