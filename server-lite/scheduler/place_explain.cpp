// SPDX-License-Identifier: Apache-2.0
// Placer: explains a failed placement by what the nodes lack. It runs once per failed group, so successful
// placements cost nothing extra.
#include "base/strings.h"
#include "model/status.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/fit.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/shortage.h"

namespace drover::server {
namespace {

constexpr int kExaminedMax = 64;  // nodes examined per failure reason; more add no information
// Nodes examined for port conflicts. The limit is lower because that check reads all of a node's allocations.
constexpr int kPortsExaminedMax = 16;

// Counts a node's devices that match one `device` block or fallback. Only the node's best matching device
// group is counted.
struct DeviceCount {
    bool has_some = false;
    int64_t free = 0;
    int64_t usable = 0;  // less than `free` if the devices must share a NUMA node
    int64_t unhealthy = 0;
    int64_t memory_left_mb = 0;  // the largest free memory on one shared device

    std::string text(const HardwareRequest::Option& option, const model::Node& node) const {
        auto out = fmt::format("node {} has {} free", node.name(), free);
        if (usable < free) out += fmt::format(", but {} on another NUMA node", free - usable);
        if (option.memory_mb > 0 && free == 0 && memory_left_mb > 0)
            out += fmt::format(" ({} MiB requested, at most {} MiB left on one)", option.memory_mb,
                               memory_left_mb);
        return unhealthy > 0 ? fmt::format("{} and {} unhealthy", out, unhealthy) : out;
    }
};

DeviceCount count_devices(const HardwareRequest& ask, const HardwareRequest::DeviceRequest& device_request,
                          const HardwareRequest::Option& option, const Hardware& hardware,
                          const NodeUsage& usage) {
    const bool bound =
        device_request.near_cores && ask.tasks[device_request.task].numa == HardwareRequest::Numa::Require;
    const auto parts = ask.free_parts(hardware, usage);
    DeviceCount most;
    for (const auto& group : hardware.groups) {
        const auto share = option.share_in(group);
        if (!share) continue;
        DeviceCount here{.has_some = true};
        std::map<int, int64_t> by_numa;
        for (size_t at = group.first; at < group.end; ++at) {
            const auto& device = hardware.devices[at];
            if (!instance_matches(*option.request, *group.info, device.info->id())) continue;
            here.unhealthy += !device.info->healthy();
            here.memory_left_mb =
                std::max(here.memory_left_mb, parts[at] * group.info->sharing().memory_mb() / kDeviceParts);
            if (parts[at] < device_parts(*share)) continue;
            ++here.free;
            if (!bound || device.numa != Hardware::kUnknown)
                here.usable = std::max(here.usable, ++by_numa[bound ? device.numa : 0]);
        }
        if (std::pair(here.usable, here.free) >= std::pair(most.usable, most.free)) most = here;
    }
    return most;
}

std::string device_what(const HardwareRequest::Option& option) {
    return "device " + option.request->name();
}

// Adds the device requests that the node cannot satisfy to `lacking`. A request is added only if its
// fallbacks do not fit either.
void explain_devices(const HardwareRequest& ask, const model::Node& node, const Hardware& hardware,
                     const NodeUsage& usage, Shortages& lacking) {
    const auto asked = [](const HardwareRequest::Option& option) {
        return static_cast<int64_t>(device_count(*option.request));
    };
    for (const auto& device_request : ask.device_requests) {
        std::vector<DeviceCount> counts;
        for (const auto& option : device_request.options)
            if (const auto count = count_devices(ask, device_request, option, hardware, usage);
                count.usable < asked(option))
                counts.push_back(count);
        for (size_t i = 0; counts.size() == device_request.options.size() && i < counts.size(); ++i) {
            const auto& option = device_request.options[i];
            lacking.amount(device_what(option), "", asked(option), counts[i].usable, node);
            if (counts[i].has_some)
                lacking.example(device_what(option), counts[i].free, counts[i].text(option, node));
        }
    }
}

// Explains a node that has enough of each resource in total, but not within one NUMA node.
void explain_numa(const model::Node& node, const Hardware& hardware, const NodeUsage& usage,
                  Shortages& lacking) {
    const auto parts = hardware.free_parts(usage);
    std::vector<std::string> places;
    for (const auto& numa : hardware.numa_nodes) {
        auto& text = places.emplace_back(
            fmt::format("{} cores", std::ranges::count_if(hardware.cores, [&](const auto& core) {
                            return core.numa == numa.id && !usage.cores.contains(core.id);
                        })));
        const auto bound = usage.bound_memory_mb.find(static_cast<uint32_t>(numa.id));
        if (numa.memory_mb != Hardware::kUnknown)
            text += fmt::format(" {} MB",
                                numa.memory_mb - (bound == usage.bound_memory_mb.end() ? 0 : bound->second));
        int devices = 0;
        for (size_t at = 0; at < parts.size(); ++at)
            devices += parts[at] > 0 && hardware.devices[at].numa == numa.id;
        if (!parts.empty()) text += fmt::format(" {} devices", devices);
    }
    lacking.instead("one NUMA node", fmt::format("node {} has free {}", node.name(), join(places, " and ")),
                    node);
}

// Describes what holds the port, without revealing job names from other namespaces.
std::string holder(const State& state, const model::Job& job, const model::Node& node,
                   const std::pair<std::string, int64_t>& port) {
    for (const auto& record : state.node_allocs(node.id())) {
        if (!holds_resources(*record)) continue;
        NodeUsage usage;
        add_usage(usage, *record->alloc);
        if (!usage.ports.contains(port)) continue;
        return record->alloc->namespace_() == job.namespace_()
                   ? fmt::format("taken by job {}", record->alloc->job_id())
                   : "taken by a job of another namespace";
    }
    return "taken by this job";  // an earlier placement in this plan
}

}  // namespace

void Placer::explain_ports(const GroupView& v, const Column& column, Shortages& lacking) const {
    const auto& node = *column.node;
    const auto reserved = reserved_ports(node);
    for (const auto* port : v.static_ports) {
        const std::string ip = address_of(node, port->host_network());
        if (ip.empty() || port_free(column.usage->ports, reserved, ip, port->value())) continue;
        const std::pair<std::string, int64_t> at{ip, port->value()};
        lacking.instead(
            fmt::format("port {}", port->value()),
            column.usage->ports.contains(at) ? holder(state_, job_, node, at) : "reserved by the node", node);
    }
    int wanted = 0;
    for (const auto& network : v.group->networks()) wanted += network.dynamic_ports_size();
    for (const auto& task : v.group->tasks())
        for (const auto& network : task.resources().networks()) wanted += network.dynamic_ports_size();
    if (wanted == 0) return;
    const auto [low, high] = dynamic_ports(node);
    int free = 0;
    for (int64_t port = low; port <= high && free < wanted; ++port)
        free += port_free(column.usage->ports, reserved, address_of(node, ""), port);
    if (free < wanted)
        lacking.instead(fmt::format("{} of the ports {}-{}", wanted, low, high), fmt::format("{} free", free),
                        node);
}

void Placer::explain_room(const GroupView& v, const Column& column, Shortages& lacking) const {
    const auto& node = *column.node;
    model::Comparable free = column.available;
    free.subtract(column.usage->used);
    lacking.amount("cpu", "MHz", v.need.cpu + v.cores * mhz_per_core(node), free.cpu, node);
    lacking.amount("memory", "MB", v.need.memory_mb, free.memory_mb, node);
    lacking.amount("disk", "MB", v.need.disk_mb, free.disk_mb, node);
    if (v.cores > 0)
        lacking.amount("cores", "", v.cores, static_cast<int64_t>(free_cores(node, *column.usage).size()),
                       node);
    if (node.node_max_allocs() > 0)
        lacking.amount("allocations", "", 1, node.node_max_allocs() - column.usage->allocs, node);
    explain_devices(v.hardware, node, *column.hardware, *column.usage, lacking);
}

// Explains why no node was evaluated: the pool's nodes are not ready, ineligible, or in other datacenters.
void Placer::explain_absence(Shortages& lacking) const {
    state_.nodes.each([&](std::string_view, const NodePtr& node) {
        if (!in_pool(job_, *node)) return;
        if (node->status() != model::kNodeStatusReady)
            lacking.instead("node status ready", node->status(), *node);
        else if (!node_ready(*node))
            lacking.instead("node eligible", node->has_drain_strategy() ? "draining" : "ineligible", *node);
        else
            lacking.instead(
                "datacenter " + join({job_.datacenters().begin(), job_.datacenters().end()}, ", "),
                node->datacenter(), *node);
    });
}

void Placer::explain_preemption(const GroupView& v, model::Shortage& shortage) {
    const auto* column = shortage.asked() > 0 ? column_of(shortage.node_id()) : nullptr;
    if (!column) return;
    NodeUsage held, rest = *column->usage;
    for (const auto& record : preemptible(*column)) {
        add_usage(held, *record->alloc);
        subtract_usage(rest, *record->alloc);
    }
    std::map<std::string, int64_t> amounts = {{"cpu", held.used.cpu},
                                              {"memory", held.used.memory_mb},
                                              {"disk", held.used.disk_mb},
                                              {"cores", std::ssize(held.cores)},
                                              {"allocations", held.allocs}};
    for (const auto& device_request : v.hardware.device_requests)
        for (const auto& option : device_request.options)
            amounts[device_what(option)] =
                count_devices(v.hardware, device_request, option, *column->hardware, rest).usable -
                count_devices(v.hardware, device_request, option, *column->hardware, *column->usage).usable;
    shortage.set_preemptible(amounts[shortage.what()]);
}

void Placer::explain(const PlaceRequest& request, model::AllocationMetric& metric) {
    if (metric.quota_exhausted_size() > 0) return;  // the quota message explains it; the nodes have capacity
    GroupView& v = view(*request.group);
    Shortages lacking;
    std::unordered_map<std::string_view, int> examined;
    int ports_examined = 0;
    const auto look = [&](const Column& column, const Scored& s) {
        const auto& node = *column.node;
        if (!s.feasible) {
            if (++examined[s.lacks] > kExaminedMax) return;
            v.feasibility.explain(s.lacks, node, lacking);
            if (s.lacks == "missing devices")
                explain_devices(v.hardware, node, *column.hardware, {}, lacking);
            return;
        }
        if (VolumeMatch::Mismatch mismatch;
            is_filter(s.lacks) && !v.volumes.on(node, *column.usage, &mismatch))
            lacking.instead(mismatch.what, mismatch.problem, node);
        if (const auto fault = v.volumes.fault_on(node); fault && s.lacks == kVolumeFault)
            return lacking.instead(fault->what, fault->problem, node);
        if (is_filter(s.lacks) || explain_reservation(v, column, lacking)) return;
        explain_room(v, column, lacking);
        if (s.lacks == kNoNumaNode && ++examined[s.lacks] <= kExaminedMax)
            explain_numa(node, *column.hardware, *column.usage, lacking);
        const bool ports = s.lacks.empty() || s.lacks.starts_with("network");
        if (ports && ++ports_examined <= kPortsExaminedMax) explain_ports(v, column, lacking);
    };
    if (request.only_node.empty()) {
        for (size_t i = 0; i < nodes_.size(); ++i) look(columns_[i], ranking_->scored[i]);
    } else if (const auto* column = column_of(request.only_node);
               column && index_of(*column) < nodes_.size()) {
        const auto& reason = v.feasibility.reason(*column->node);
        look(*column, reason.empty() ? score(v, *column, *column->usage) : Scored{false, reason});
    }
    if (nodes_.empty()) explain_absence(lacking);
    lacking.put(metric);
    for (auto& shortage : *metric.mutable_shortages()) explain_preemption(v, shortage);
}

}  // namespace drover::server
