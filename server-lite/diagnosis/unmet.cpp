// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/unmet.h"

#include "base/clock.h"
#include "base/strings.h"
#include "model/device_model.h"
#include "model/devices.h"
#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/scheduler/oversize.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/place/volume_match.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

using model::Job;

using Names = std::set<std::string>;

std::string there_are(const Names& known) {
    constexpr size_t kShown = 10;
    if (known.empty()) return "available: none";
    std::vector<std::string> shown(known.begin(), known.end());
    if (shown.size() <= kShown) return "available: " + join(shown, ", ");
    shown.resize(kShown);
    return fmt::format("available: {} and {} more", join(shown, ", "), known.size() - kShown);
}

// Searches one map field of every node, such as its drivers, for the keys in `wanted`. Removes the keys found
// from `wanted`, and adds all keys seen to `known`. Stops once `wanted` is empty.
template <class Map>
void look_for(const State& state, const Map& (model::Node::*map)() const, Names& wanted, Names& known) {
    if (wanted.empty()) return;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        for (const auto& [name, value] : ((*node).*map)())
            if (known.insert(name).second) wanted.erase(name);
        return !wanted.empty();
    });
}

void note_datacenters(const State& state, const Job& job, std::vector<std::string>& notes) {
    Names known;
    bool any = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        known.insert(node->datacenter());
        any = in_datacenters(job, *node);
        return !any;
    });
    if (!any)
        notes.push_back(fmt::format("no node is in the job's datacenters ({}); {}",
                                    join({job.datacenters().begin(), job.datacenters().end()}, ", "),
                                    there_are(known)));
}

void note_drivers(const State& state, const Job& job, std::vector<std::string>& notes) {
    Names missing, known;
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) missing.insert(task.driver());
    look_for(state, &model::Node::drivers, missing, known);
    if (known.empty() || missing.empty()) return;  // `known` is empty until a node reports its drivers
    Names detected;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        for (const auto& [name, info] : node->drivers())
            if (info.detected()) detected.insert(name);
    });
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks())
            if (missing.contains(task.driver()))
                notes.push_back(fmt::format("group \"{}\": task \"{}\": no node has the driver \"{}\"; {}",
                                            group.name(), task.name(), task.driver(), there_are(detected)));
}

// Returns a node on which the driver is unhealthy, or null if there is none or the driver works on some node.
NodePtr unhealthy_everywhere(const State& state, const std::string& driver) {
    NodePtr example;
    bool works = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        const auto info = node->drivers().find(driver);
        if (info == node->drivers().end() || !info->second.detected() ||
            node->status() == model::kNodeStatusDown)
            return true;
        works = info->second.healthy();
        if (!example) example = node;
        return !works;
    });
    return works ? nullptr : example;
}

void note_unhealthy_drivers(const State& state, const Job& job, std::vector<std::string>& notes) {
    Names drivers;
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) drivers.insert(task.driver());
    for (const auto& driver : drivers) {
        const auto node = unhealthy_everywhere(state, driver);
        if (!node) continue;
        const auto& description = node->drivers().at(driver).health_description();
        notes.push_back(fmt::format("driver {:?} is unhealthy on every node that has it (node {:?}: {})",
                                    driver, node->name(),
                                    description.empty() ? "no reason reported" : description));
    }
}

void note_volumes(const State& state, const Job& job, std::vector<std::string>& notes) {
    Names missing, known;
    for (const auto& group : job.task_groups())
        for (const auto& [name, volume] : group.volumes())
            if (volume.type() == "host" && !is_matched_late(state, job, volume))
                missing.insert(volume.source());
    look_for(state, &model::Node::host_volumes, missing, known);
    if (missing.empty()) return;
    state.volumes.each([&](std::string_view, const auto& volume) {
        if (volume->namespace_() == job.namespace_()) known.insert(volume->name());
    });
    for (const auto& group : job.task_groups())
        for (const auto& [name, volume] : group.volumes())
            if (volume.type() == "host" && missing.contains(volume.source()))
                notes.push_back(fmt::format("group \"{}\": no node has the host volume \"{}\"; {}",
                                            group.name(), volume.source(), there_are(known)));
}

void note_csi_volumes(const State& state, const Job& job, std::vector<std::string>& notes) {
    for (const auto& group : job.task_groups())
        for (const auto& [name, volume] : group.volumes())
            if (volume.type() == "csi" && !volume.per_alloc() &&
                !state.csi_volumes.get(pair_key(job.namespace_(), volume.source())))
                notes.push_back(fmt::format("group \"{}\": there is no CSI volume \"{}\" in namespace \"{}\"",
                                            group.name(), volume.source(), job.namespace_()));
}

// Returns why no node could ever satisfy the device request, or "" if one could.
std::string device_problem(const State& state, const model::RequestedDevice& request) {
    const HardwareRequest::Option option{&request, model::size_in_mib(request.memory()).value_or(0)};
    Names known;
    std::string most_name, incomparable;
    size_t most = 0;
    bool named = false, enough = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        for (const auto& device : node->node_resources().devices()) {
            known.insert(model::group_name(device));
            named = named || device_named(request, device);
            if (incomparable.empty() && device_named(request, device))
                incomparable = incomparable_constraint(request, device);
            if (!share_of(option, device, device_memory_mb(device),
                          model::parent_group(node->node_resources(), device)))
                continue;
            const auto count = static_cast<size_t>(device.instances_size());
            if (count > most) most = count, most_name = model::group_name(device);
            enough = enough || count >= device_count(request);
        }
        return !enough;
    });
    if (enough) return describe_invalid_count(state, request);
    if (!named) return fmt::format("no node has the device \"{}\"; {}", request.name(), there_are(known));
    if (most == 0 && !incomparable.empty()) return incomparable;
    if (most == 0 && option.memory_mb > 0)
        return fmt::format("no device \"{}\" that meets the constraints has {} of memory; {}", request.name(),
                           request.memory(), there_are(known));
    if (most == 0)
        return fmt::format("no device \"{}\" meets the constraints; {}", request.name(), there_are(known));
    return fmt::format(
        "requests {} of device \"{}\", which must be of one model, but a node has at most {} ({})",
        device_count(request), request.name(), most, most_name);
}

void note_devices(const State& state, const Job& job, std::vector<std::string>& notes) {
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks())
            for (const auto& device : task.resources().devices())
                if (const auto problem = device_problem(state, device);
                    !problem.empty() && std::ranges::none_of(device.otherwise(), [&](const auto& other) {
                        return device_problem(state, other).empty();
                    }))
                    notes.push_back(
                        fmt::format("group \"{}\": task \"{}\": {}", group.name(), task.name(), problem));
}

// Warns about a run that needs more memory or cores than any node has.
void note_run_sizes(const State& state, const Job& job, std::vector<std::string>& notes) {
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) {
            if (!task.has_init()) continue;
            int64_t memory_mb = 0, cores = 0;
            const auto& wanted = task.resources();
            state.nodes.each([&](std::string_view, const NodePtr& node) {
                memory_mb = std::max(memory_mb, node->node_resources().memory().memory_mb());
                cores = std::max<int64_t>(cores, node->node_resources().cpu().reservable_cpu_cores_size());
                return memory_mb < wanted.memory_mb() || cores < wanted.cores();
            });
            if (memory_mb < wanted.memory_mb())
                notes.push_back(fmt::format("task {:?} needs {} MB of memory, but the largest node has {}",
                                            task.name(), wanted.memory_mb(), memory_mb));
            if (cores < wanted.cores())
                notes.push_back(fmt::format("task {:?} needs {} cores, but the largest node has {}",
                                            task.name(), wanted.cores(), cores));
        }
}

// Warns about fields that the scheduler configuration disables.
void note_resources(const State& state, const Job& job, std::vector<std::string>& notes) {
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) {
            const auto& resources = task.resources();
            const int64_t max = resources.memory_max_mb();
            if (max != 0 && max != resources.memory_mb() && !oversubscribes_memory(state, job))
                notes.push_back(
                    fmt::format("group \"{}\": task \"{}\": memory_max has no effect, so the limit is memory "
                                "({} MB): memory oversubscription is disabled in the scheduler configuration",
                                group.name(), task.name(), resources.memory_mb()));
        }
}

// Warns about kill timeouts that the job's nodes would shorten. Older clients do not report their maximum.
void note_kill_timeouts(const State& state, const Job& job, std::vector<std::string>& notes) {
    constexpr int64_t kDefaultKillTimeout = 5 * kSecond;
    std::optional<int64_t> lowest;
    const auto look_up_lowest = [&] {
        lowest = INT64_MAX;
        state.nodes.each([&](std::string_view, const NodePtr& node) {
            const auto found = node->attributes().find("drover.max_kill_timeout");
            if (found != node->attributes().end() && in_datacenters(job, *node) &&
                (job.node_pool() == model::kNodePoolAll || job.node_pool() == node->node_pool()))
                lowest = std::min(*lowest, parse_duration(found->second).value_or(INT64_MAX));
        });
    };
    for (const auto& group : job.task_groups())
        for (const auto& task : group.tasks()) {
            if (task.kill_timeout() <= kDefaultKillTimeout) continue;
            if (!lowest) look_up_lowest();
            if (task.kill_timeout() <= *lowest) continue;
            notes.push_back(fmt::format(
                "group {:?}: task {:?}: kill_timeout is {}, but nodes with max_kill_timeout = {:?} kill the "
                "task after that time; raise it in their client block{}",
                group.name(), task.name(), format_duration(task.kill_timeout()), format_duration(*lowest),
                model::runs_to_completion(job.type()) ? ", or give the group a warning block" : ""));
        }
}

}  // namespace

void note_unmet_requirements(const State& state, const Job& job, bool reads_nodes,
                             std::vector<std::string>& notes) {
    if (state.config().pause_eval_broker())
        notes.push_back(
            "nothing will be placed while the evaluation broker is paused in the scheduler configuration");
    note_resources(state, job, notes);
    if (state.nodes.size() == 0) return;  // no node has registered yet
    note_csi_volumes(state, job, notes);
    note_kill_timeouts(state, job, notes);
    if (!reads_nodes) return;
    note_datacenters(state, job, notes);
    note_drivers(state, job, notes);
    note_unhealthy_drivers(state, job, notes);
    note_volumes(state, job, notes);
    note_devices(state, job, notes);
    note_run_sizes(state, job, notes);
}

}  // namespace drover::server
