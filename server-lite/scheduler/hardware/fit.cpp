// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/fit.h"

#include "server-lite/scheduler/hardware/hardware.h"

namespace drover::server {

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
        const auto is_listed = [&](const std::string& key) {
            return std::ranges::count(hardware.devices, key, &Hardware::Device::key) > 0;
        };
        for (const auto& [key, wanted] : placed.devices) {
            int64_t parts = wanted.parts;
            for (const auto& [other, taken] : held.devices)
                if (other == key)
                    parts += taken.parts;
                else if (!taken.card.empty() && taken.card == wanted.card &&
                         is_listed(other) != is_listed(key))
                    parts += kDeviceParts;  // the card was divided anew between the two
            if (parts > kDeviceParts) return "device oversubscribed";
            if (const auto taken = held.devices.find(key); taken != held.devices.end())
                for (const auto& tenant : wanted.tenants)
                    if (!taken->second.admits(tenant)) return "device shared with another namespace";
        }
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
