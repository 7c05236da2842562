// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/assign.h"

#include "base/strings.h"
#include "server-lite/scheduler/hardware/fit.h"

namespace drover::server {
namespace {

// Returns the label of the failure, or "" on success.
std::string assign_ports(const model::TaskGroup& group, const model::Node& node, const NodeUsage& usage,
                         Seeded& seeded, model::AllocatedResources& out) {
    const auto asks = [](const model::Task& task) { return !task.resources().networks().empty(); };
    const auto& tasks = group.tasks();
    if (group.networks().empty() && std::none_of(tasks.begin(), tasks.end(), asks)) return {};
    const auto reserved = reserved_ports(node);
    Ports taken;  // by this offer
    const auto [low, high] = dynamic_ports(node);
    auto free = [&](const std::string& ip, int64_t port) {
        return port_free(usage.ports, reserved, ip, port) && !taken.contains({ip, port});
    };
    auto pick = [&](const std::string& ip) -> int64_t {  // 0: none is free
        const int64_t range = high - low + 1;
        const auto start = static_cast<int64_t>(seeded.below(static_cast<uint64_t>(range)));
        for (int64_t step = 0; step < range; ++step)
            if (const int64_t port = low + (start + step) % range; free(ip, port)) return port;
        return 0;
    };
    // Older jobs declare ports in their tasks. These use the default address.
    for (const auto& task : tasks) {
        if (!asks(task)) continue;
        auto& gets = (*out.mutable_tasks())[task.name()];
        gets.clear_networks();
        for (const auto& network : task.resources().networks()) {
            const std::string ip = address_of(node, "");
            if (ip.empty()) return "network: no addresses available for default network";
            auto& given = *gets.add_networks();
            given = network;
            given.set_ip(ip);
            for (auto& port : *given.mutable_reserved_ports()) {
                if (!free(ip, port.value())) return port_collision_label(port);
                taken.emplace(ip, port.value());
            }
            for (auto& port : *given.mutable_dynamic_ports()) {
                port.set_value(pick(ip));
                if (port.value() == 0) return "network: dynamic port selection failed";
                taken.emplace(ip, port.value());
            }
        }
    }
    auto& shared = *out.mutable_shared();
    shared.clear_networks();
    shared.clear_ports();
    for (const auto& network : group.networks()) {
        auto& given = *shared.add_networks();
        given = network;
        auto give = [&](model::Port& port, const std::string& ip, int64_t value) {
            port.set_host_network(*resolve_target(port.host_network(), node));  // it has an address
            taken.emplace(ip, value);
            port.set_value(value);
            if (port.to() == -1) port.set_to(value);
            if (given.ip().empty()) given.set_ip(ip);
            auto& mapping = *shared.add_ports();
            mapping.set_label(port.label());
            mapping.set_value(value);
            mapping.set_to(port.to());
            mapping.set_host_ip(ip);
        };
        for (auto& port : *given.mutable_reserved_ports()) {
            const std::string ip = address_of(node, port.host_network());
            if (ip.empty() || (!port.ignore_collision() && !free(ip, port.value())))
                return port_collision_label(port);
            give(port, ip, port.value());
        }
        for (auto& port : *given.mutable_dynamic_ports()) {
            const std::string ip = address_of(node, port.host_network());
            if (ip.empty())
                return fmt::format("network: no addresses available for {} network",
                                   port.host_network().empty() ? "default" : port.host_network());
            const int64_t found = pick(ip);
            if (found == 0) return "network: dynamic port selection failed";
            give(port, ip, found);
        }
    }
    return {};
}

}  // namespace

Misfit assign_resources(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                        Seeded& seeded, std::optional<PlaceOption>& out) {
    model::AllocatedResources resources = group.ask;
    auto lacks = assign_ports(*group.group, *node.node, usage, seeded, resources);
    if (!lacks.empty()) return {Misfit::Kind::Ports, std::move(lacks)};
    if (group.devices.wants_hardware()) {
        const auto offer = group.devices.choose(node, usage, group.added_to(usage, node), lacks);
        if (!offer) return {Misfit::Kind::Exhausted, std::move(lacks)};
        offer->put(group.devices.request(), *node.hardware, usage, resources);
        for (auto& [name, task] : *resources.mutable_tasks())
            if (const int cores = task.cpu().reserved_cores_size(); cores > 0)
                task.mutable_cpu()->set_cpu_shares(mhz_per_core(*node.node) * cores);
    }
    out = PlaceOption{node.node, std::move(resources), *group.volumes.on(*node.node, usage)};
    return {};
}

std::pair<int64_t, int64_t> dynamic_ports(const model::Node& node) {
    const auto& has = node.node_resources();
    const int64_t low = has.min_dynamic_port() > 0 ? has.min_dynamic_port() : 20000;
    return {low, has.max_dynamic_port() >= low ? has.max_dynamic_port() : 32000};
}

}  // namespace drover::server
