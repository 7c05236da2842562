// SPDX-License-Identifier: Apache-2.0
// Why a group found no place: what the nodes lack, in numbers. Asked once a group that fails, so that
// placements which succeed pay nothing. Part of Placer.
#include "base/strings.h"
#include "model/status.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/fit.h"
#include "server-lite/scheduler/place_inside.h"
#include "server-lite/scheduler/shortage.h"

namespace drover::server {
namespace {

constexpr int kLookedAt = 64;       // nodes with the same reason: more of them tell nothing new
constexpr int kPortsLookedAt = 16;  // for that all allocations of a node are read

// What one node has for one option, of the group of devices that has most.
struct DeviceCount {
    bool has_some = false;
    int64_t free = 0;
    int64_t usable = 0;  // fewer where they must be on one NUMA node
    int64_t unhealthy = 0;
    int64_t memory_left_mb = 0;  // the most on one device that is shared by memory

    std::string text(const HardwareRequest::Option& option, const model::Node& node) const {
        auto out = fmt::format("node {} has {} free", node.name(), free);
        if (usable < free) out += fmt::format(", but {} on another NUMA node", free - usable);
        if (option.memory_mb > 0 && free == 0 && memory_left_mb > 0)
            out +=
                fmt::format(" ({} MiB asked, at most {} MiB left on one)", option.memory_mb, memory_left_mb);
        return unhealthy > 0 ? fmt::format("{} and {} unhealthy", out, unhealthy) : out;
    }
};

DeviceCount count_devices(const HardwareRequest& ask, const HardwareRequest::Wish& wish,
                          const HardwareRequest::Option& option, const Hardware& hardware,
                          const NodeUsage& usage) {
    const bool bound = wish.near_cores && ask.tasks[wish.task].numa == HardwareRequest::Numa::Require;
    const auto parts = hardware.free_parts(usage);
    DeviceCount most;
    for (const auto& group : hardware.groups) {
        const auto share = share_of(option, *group.about, group.memory_mb);
        if (!share) continue;
        DeviceCount here{.has_some = true};
        std::map<int, int64_t> by_numa;
        for (size_t at = group.first; at < group.end; ++at) {
            const auto& device = hardware.devices[at];
            if (!instance_matches(*option.request, *group.about, device.about->id())) continue;
            here.unhealthy += !device.about->healthy();
            here.memory_left_mb =
                std::max(here.memory_left_mb, parts[at] * group.about->sharing().memory_mb() / kDeviceParts);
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

// Of a wish that one of its options could fulfil nothing is said.
void explain_devices(const HardwareRequest& ask, const model::Node& node, const Hardware& hardware,
                     const NodeUsage& usage, Shortages& lacking) {
    const auto asked = [](const HardwareRequest::Option& option) {
        return static_cast<int64_t>(device_count(*option.request));
    };
    for (const auto& wish : ask.wishes) {
        std::vector<DeviceCount> counts;
        for (const auto& option : wish.options)
            if (const auto count = count_devices(ask, wish, option, hardware, usage);
                count.usable < asked(option))
                counts.push_back(count);
        for (size_t i = 0; counts.size() == wish.options.size() && i < counts.size(); ++i) {
            const auto& option = wish.options[i];
            lacking.amount(device_what(option), "", asked(option), counts[i].usable, node);
            if (counts[i].has_some)
                lacking.example(device_what(option), counts[i].free, counts[i].text(option, node));
        }
    }
}

// There is enough of each thing on the node, but not on one NUMA node.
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

// Who has the port. Other namespaces' jobs are nobody's business.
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
    return "taken by this job";  // by what the plan has placed so far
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
            column.usage->ports.contains(at) ? holder(state_, job_, node, at) : "kept free by the node",
            node);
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

// No node was even looked at: those of the pool are not there, or not for this job.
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
    for (const auto& wish : v.hardware.wishes)
        for (const auto& option : wish.options)
            amounts[device_what(option)] =
                count_devices(v.hardware, wish, option, *column->hardware, rest).usable -
                count_devices(v.hardware, wish, option, *column->hardware, *column->usage).usable;
    shortage.set_preemptible(amounts[shortage.what()]);
}

void Placer::explain(const PlaceRequest& request, model::AllocationMetric& metric) {
    if (metric.quota_exhausted_size() > 0) return;  // which has its numbers; the nodes have room
    GroupView& v = view(*request.group);
    Shortages lacking;
    std::unordered_map<std::string_view, int> looked_at;
    int ports_looked_at = 0;
    const auto look = [&](const Column& column, const Scored& s) {
        const auto& node = *column.node;
        if (!s.feasible) {
            if (++looked_at[s.lacks] > kLookedAt) return;
            v.feasibility.explain(s.lacks, node, lacking);
            if (s.lacks == "missing devices")
                explain_devices(v.hardware, node, *column.hardware, {}, lacking);
            return;
        }
        if (VolumeMatch::Trouble trouble; is_filter(s.lacks) && !v.volumes.on(node, *column.usage, &trouble))
            lacking.instead(trouble.what, trouble.wrong, node);
        if (is_filter(s.lacks)) return;
        explain_room(v, column, lacking);
        if (s.lacks == kNoNumaNode && ++looked_at[s.lacks] <= kLookedAt)
            explain_numa(node, *column.hardware, *column.usage, lacking);
        const bool ports = s.lacks.empty() || s.lacks.starts_with("network");
        if (ports && ++ports_looked_at <= kPortsLookedAt) explain_ports(v, column, lacking);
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
