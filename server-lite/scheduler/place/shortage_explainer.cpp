// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/shortage_explainer.h"

#include "base/strings.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/scheduler/place/assign.h"
#include "server-lite/scheduler/place/availability.h"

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
    int64_t usable = 0;  // less than `free` if the devices must share a NUMA node, or form no valid set
    const ValidSets* unmet_sets = nullptr;
    int64_t unhealthy = 0;
    int64_t divided = 0;              // whose parts tasks hold
    int64_t of_other_namespaces = 0;  // that have enough left, but are not shared between namespaces
    int64_t without_cdi = 0;          // free, but an image cannot use them
    int64_t memory_left_mb = 0;       // the largest free memory on one shared device

    std::string text(const HardwareRequest::Option& option, const model::Node& node) const {
        auto out = fmt::format("node {} has {} free", node.name(), free);
        if (unmet_sets)
            return fmt::format("{}{}, but no valid set; it has {}", out,
                               unhealthy > 0 ? fmt::format(" and {} unhealthy", unhealthy) : "",
                               unmet_sets->describe());
        if (usable < free) out += fmt::format(", but {} on another NUMA node", free - usable);
        if (option.memory_mb > 0 && free == 0 && memory_left_mb > 0)
            out += fmt::format(" ({} MiB requested, at most {} MiB left on one)", option.memory_mb,
                               memory_left_mb);
        if (divided > 0) out += fmt::format(" ({} more in use as parts)", divided);
        if (without_cdi > 0) out += fmt::format(" ({} more without a CDI specification)", without_cdi);
        if (of_other_namespaces > 0)
            out += fmt::format(" ({} more in use by another namespace, and not shared between namespaces)",
                               of_other_namespaces);
        return unhealthy > 0 ? fmt::format("{} and {} unhealthy", out, unhealthy) : out;
    }
};

DeviceCount count_devices(const HardwareRequest& ask, const HardwareRequest::DeviceRequest& device_request,
                          const HardwareRequest::Option& option, const Hardware& hardware,
                          const NodeUsage& usage) {
    const bool bound =
        device_request.near_cores && ask.tasks[device_request.task].numa == HardwareRequest::Numa::Require;
    const auto parts = ask.free_parts(hardware, usage), for_anyone = hardware.free_parts(usage);
    const bool needs_cdi = hardware.restricts_to_cdi(*ask.tasks[device_request.task].info);
    DeviceCount most;
    for (const auto& group : hardware.groups) {
        const auto share = option.share_in(group);
        if (!share) continue;
        DeviceCount here{.has_some = true};
        std::map<int, int64_t> by_numa;
        std::vector<size_t> free;
        for (size_t at = group.first; at < group.end; ++at) {
            const auto& device = hardware.devices[at];
            if (!instance_matches(*option.request, *group.info, device.info->id())) continue;
            here.unhealthy += !device.info->healthy();
            if (needs_cdi && device.lacks_cdi) {
                here.without_cdi += parts[at] >= device_parts(*share);
                continue;
            }
            here.memory_left_mb =
                std::max(here.memory_left_mb, parts[at] * group.info->sharing().memory_mb() / kDeviceParts);
            if (parts[at] < device_parts(*share)) {
                if (!group.parents && device.usable && !device.relatives.empty() &&
                    !usage.devices.contains(device.key))
                    ++here.divided;
                if (!ask.only_gpus_of && for_anyone[at] >= device_parts(*share)) ++here.of_other_namespaces;
                continue;
            }
            ++here.free;
            free.push_back(at);
            if (!bound || device.numa != Hardware::kUnknown)
                here.usable = std::max(here.usable, ++by_numa[bound ? device.numa : 0]);
        }
        // Counts the largest valid set that does not exceed the request.
        if (const size_t wanted = device_count(*option.request); group.valid_sets && free.size() >= wanted) {
            size_t size = wanted;
            while (size > 0 && !group.valid_sets->choose(free, size)) --size;
            if (size < wanted) {
                here.unmet_sets = &*group.valid_sets;
                here.usable = static_cast<int64_t>(size);
            }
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

void ShortageExplainer::examine(const CandidateNode& node, const Misfit& misfit) {
    if (misfit.is_infeasible()) return explain_infeasible(node, misfit.label);
    if (misfit.is_filter()) {
        if (VolumeMatch::Mismatch mismatch; !group_.volumes.on(*node.node, *node.usage, &mismatch))
            lacking_.instead(mismatch.what, mismatch.problem, *node.node);
        return;
    }
    if (const auto fault = group_.volumes.fault_on(*node.node); fault && misfit.label == kVolumeFault)
        return lacking_.instead(fault->what, fault->problem, *node.node);
    if (misfit.label == kDrainAnnounced)
        return lacking_.instead(kDrainAnnounced,
                                "only a job whose max_run_duration ends before the drain can use the node",
                                *node.node);
    if (is_only_reserved(node))
        return lacking_.instead(
            model::kReservedShortage,
            "reserved for a job ahead in the queue; only a job whose max_run_duration ends in time "
            "can use it",
            *node.node);
    explain_capacity(node);
    if (misfit.label == kNoNumaNode && ++examined_[misfit.label] <= kExaminedMax)
        explain_numa(*node.node, *node.hardware, *node.usage, lacking_);
    // check_fit() does not look for dynamic ports, so a node that passed it may lack them too.
    const bool may_lack_ports = !misfit || misfit.kind == Misfit::Kind::Ports;
    if (may_lack_ports && ++ports_examined_ <= kPortsExaminedMax) explain_ports(node);
}

void ShortageExplainer::put(model::AllocationMetric& metric) {
    if (nodes_.eligible().empty()) explain_absence();
    lacking_.put(metric);
    for (auto& shortage : *metric.mutable_shortages()) explain_preemption(shortage);
}

void ShortageExplainer::explain_infeasible(const CandidateNode& node, const std::string& label) {
    if (++examined_[label] > kExaminedMax) return;
    group_.feasibility.explain(label, *node.node, lacking_);
    if (label == kMissingDevices)
        explain_devices(group_.devices.request(), *node.node, *node.hardware, {}, lacking_);
}

// Returns true if only a reservation keeps the group off the node.
bool ShortageExplainer::is_only_reserved(const CandidateNode& node) const {
    return node.reserved() && !check_fit(group_, node, state_.usage_of(node.id())).misfit;
}

void ShortageExplainer::explain_ports(const CandidateNode& candidate) {
    const auto& node = *candidate.node;
    const auto reserved = reserved_ports(node);
    for (const auto* port : group_.static_ports) {
        const std::string ip = address_of(node, port->host_network());
        if (ip.empty() || port_free(candidate.usage->ports, reserved, ip, port->value())) continue;
        const std::pair<std::string, int64_t> at{ip, port->value()};
        lacking_.instead(
            fmt::format("port {}", port->value()),
            candidate.usage->ports.contains(at) ? holder(state_, job_, node, at) : "reserved by the node",
            node);
    }
    int wanted = 0;
    for (const auto& network : group_.group->networks()) wanted += network.dynamic_ports_size();
    for (const auto& task : group_.group->tasks())
        for (const auto& network : task.resources().networks()) wanted += network.dynamic_ports_size();
    if (wanted == 0) return;
    const auto [low, high] = dynamic_ports(node);
    int free = 0;
    for (int64_t port = low; port <= high && free < wanted; ++port)
        free += port_free(candidate.usage->ports, reserved, address_of(node, ""), port);
    if (free < wanted)
        lacking_.instead(fmt::format("{} of the ports {}-{}", wanted, low, high),
                         fmt::format("{} free", free), node);
}

void ShortageExplainer::explain_capacity(const CandidateNode& candidate) {
    const auto& node = *candidate.node;
    model::Comparable free = candidate.available;
    free.subtract(candidate.usage->used);
    lacking_.amount("cpu", "MHz", group_.need.cpu + group_.cores * mhz_per_core(node), free.cpu, node);
    lacking_.amount("memory", "MB", group_.need.memory_mb, free.memory_mb, node);
    lacking_.amount("disk", "MB", group_.need.disk_mb, free.disk_mb, node);
    if (group_.cores > 0)
        lacking_.amount("cores", "", group_.cores,
                        static_cast<int64_t>(free_cores(node, *candidate.usage).size()), node);
    if (node.node_max_allocs() > 0)
        lacking_.amount("allocations", "", 1, node.node_max_allocs() - candidate.usage->allocs, node);
    explain_devices(group_.devices.request(), node, *candidate.hardware, *candidate.usage, lacking_);
}

// Explains why no node was evaluated: the pool's nodes are not ready, ineligible, or in other datacenters.
void ShortageExplainer::explain_absence() {
    state_.nodes.each([&](std::string_view, const NodePtr& node) {
        if (!in_pool(job_, *node)) return;
        if (node->status() != model::kNodeStatusReady)
            lacking_.instead("node status ready", node->status(), *node);
        else if (!node_ready(*node))
            lacking_.instead("node eligible", node->has_drain_strategy() ? "draining" : "ineligible", *node);
        else
            lacking_.instead(
                "datacenter " + join({job_.datacenters().begin(), job_.datacenters().end()}, ", "),
                node->datacenter(), *node);
    });
}

void ShortageExplainer::explain_preemption(model::Shortage& shortage) const {
    const auto* candidate = shortage.asked() > 0 ? nodes_.find(shortage.node_id()) : nullptr;
    if (!candidate) return;
    NodeUsage held, rest = *candidate->usage;
    for (const auto& record : evictor_.preemptible_on(*candidate)) {
        add_usage(held, *record->alloc);
        subtract_usage(rest, *record->alloc);
    }
    std::map<std::string, int64_t> amounts = {{"cpu", held.used.cpu},
                                              {"memory", held.used.memory_mb},
                                              {"disk", held.used.disk_mb},
                                              {"cores", std::ssize(held.cores)},
                                              {"allocations", held.allocs}};
    const auto& ask = group_.devices.request();
    for (const auto& device_request : ask.device_requests)
        for (const auto& option : device_request.options) {
            const auto usable = [&](const NodeUsage& usage) {
                return count_devices(ask, device_request, option, *candidate->hardware, usage).usable;
            };
            amounts[device_what(option)] = usable(rest) - usable(*candidate->usage);
        }
    shortage.set_preemptible(amounts[shortage.what()]);
}

}  // namespace drover::server
