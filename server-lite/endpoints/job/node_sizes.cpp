// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/job/node_sizes.h"

#include "model/device_model.h"
#include "model/devices.h"
#include "model/field_sizes.h"
#include "model/status.h"
#include "model/validate.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/admission/partitions.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/job/job_admission.h"
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/place/group_view.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Without a request for GPUs, all whole GPUs suit the group.
int64_t suitable_gpus(const model::TaskGroup& group, const model::Node& node) {
    const model::RequestedDevice* wanted = nullptr;
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices())
            if (model::requested_type(device) == model::kGpuType) wanted = &device;
    int64_t most = 0;
    for (const auto& device : node.node_resources().devices()) {
        const bool suits = wanted == nullptr
                               ? device.type() == model::kGpuType && !device.attributes().contains("kind")
                               : static_cast<bool>(share_of(
                                     HardwareRequest::Option{wanted, 0}, device, device_memory_mb(device),
                                     model::parent_group(node.node_resources(), device)));
        if (suits)
            most = std::max(most, std::ranges::count_if(device.instances(), &model::NodeDevice::healthy));
    }
    return most;
}

model::NodeSize size_of(const State& state, const model::Node& node, const model::TaskGroup& group,
                        bool without_services) {
    auto room = Amounts::free_on(node, {});
    auto cores = free_cores(node, {});
    int64_t held_gpus = 0;
    for (const auto& record : without_services ? state.node_allocs(node.id()) : std::vector<AllocPtr>()) {
        if (record->brief.terminal() || model::runs_to_completion(record->job->type())) continue;
        const auto alloc = record->alloc.whole();
        room.add(alloc, -1);
        for (const auto& [name, task] : alloc.allocated_resources().tasks()) {
            for (const auto core : task.cpu().reserved_cores()) cores.erase(static_cast<uint32_t>(core));
            for (const auto& device : task.devices())
                if (device.type() == model::kGpuType) held_gpus += device.device_ids_size();
        }
    }
    model::NodeSize size;
    size.set_cores(
        std::clamp<int64_t>(room.plain.cpu / std::max<int64_t>(1, mhz_per_core(node)), 0, std::ssize(cores)));
    size.set_memory_mb(room.plain.memory_mb);
    size.set_gpus(std::max<int64_t>(0, suitable_gpus(group, node) - held_gpus));
    size.set_reservable_cores(node.node_resources().cpu().reservable_cpu_cores_size());
    return size;
}

void list_devices(const State& state, const model::Namespace& ns, const model::Job& job,
                  cluster::NodeSizesResponse& response) {
    std::set<std::string> types;
    std::set<std::pair<std::string, int64_t>> listed;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        const bool is_in_pool = in_pool(job, *node);
        if (!is_in_pool && !admission::may_use_pool(ns, node->node_pool())) return;
        for (const auto& group : node->node_resources().devices()) {
            types.insert(group.type());
            if (!is_in_pool || node->status() != model::kNodeStatusReady ||
                !listed.emplace(model::group_name(group), device_memory_mb(group)).second)
                continue;
            auto& kind = *response.add_devices();
            kind.set_vendor(group.vendor());
            kind.set_type(group.type());
            kind.set_name(group.name());
            for (const char* name : {"kind", "memory"})
                if (group.attributes().contains(name))
                    (*kind.mutable_attributes())[name] = group.attributes().at(name);
        }
    });
    response.mutable_device_types()->Assign(types.begin(), types.end());
}

Result<model::Job> job_to_size(const agentconfig::Server& config, const State& state,
                               const cluster::NodeSizesRequest& request) {
    DROVER_CHECK(model::check_size(request.job()));
    DROVER_CHECK(model::check_field_sizes(request.job()));
    auto job = request.job();
    if (job.namespace_().empty()) job.set_namespace_(namespace_of(request.write()));
    DROVER_CHECK(admission::apply_partition(state, job));
    model::canonicalize(job, defaults_of(config, state, job.namespace_()));
    DROVER_CHECK(model::validate(job, {config.job_max_priority(), config.job_max_count()}));
    return job;
}

}  // namespace

Result<cluster::NodeSizesResponse> node_sizes(const agentconfig::Server& config, const State& state,
                                              const cluster::NodeSizesRequest& request) {
    DROVER_TRY(const auto job, job_to_size(config, state, request));
    cluster::NodeSizesResponse response;
    response.set_current(has(state, Feature::StartDependency));
    // The registration explains that. A pool's nodes are not for those who may not use it.
    const auto ns = state.namespaces.get(job.namespace_());
    if (!ns || !admission::may_use_pool(*ns, job.node_pool())) return response;
    if (!is_built_in_pool(job.node_pool()) && !all_node_pools(state).get(job.node_pool()))
        return make_error(Code::InvalidArgument,
                          "{:?} is not a partition, and is a nonexistent node pool: see `sinfo`",
                          job.node_pool());
    list_devices(state, *ns, job, response);
    const auto& group = job.task_groups(0);
    GroupFeasibility feasibility(job, group, &state);
    std::map<std::tuple<int64_t, int64_t, int64_t>, model::NodeSize> sizes;
    std::map<std::string, int64_t> unmet;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (node->status() == model::kNodeStatusDown || !in_pool(job, *node) || !in_datacenters(job, *node))
            return;
        if (const auto& reason = feasibility.reason(*node); !reason.empty()) {
            ++unmet[reason];
            return;
        }
        const auto size = size_of(state, *node, group, request.without_services());
        auto& same =
            sizes.try_emplace({size.gpus(), size.cores(), size.reservable_cores()}, size).first->second;
        same.set_nodes(same.nodes() + 1);
        same.set_memory_mb(std::min(same.memory_mb(), size.memory_mb()));
    });
    for (auto& [key, size] : sizes) *response.add_sizes() = std::move(size);
    if (sizes.empty() && !unmet.empty())
        response.set_unmet(
            std::ranges::max_element(unmet, {}, [](const auto& one) { return one.second; })->first);
    return response;
}

model::NodeAllocated allocated_on(const State& state, const model::Node& node) {
    const auto& usage = state.usage_of(node.id());
    model::NodeAllocated allocated;
    state.allocs.each_in(Allocs::ByNode, node.id(), [&](const AllocPtr& record) {
        if (!record->brief.client_terminal && record->job->type() != model::kJobTypeSystem)
            allocated.set_allocations(allocated.allocations() + 1);
    });
    const int64_t core_mhz = std::max<int64_t>(1, mhz_per_core(node));
    allocated.set_cores(std::min<int64_t>((usage.used.cpu + core_mhz - 1) / core_mhz,
                                          node.node_resources().cpu().reservable_cpu_cores_size()));
    allocated.set_memory_mb(usage.used.memory_mb);
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances())
            if (usage.devices.contains(model::group_name(group) + "/" + device.id()))
                ++(*allocated.mutable_devices())[model::group_name(group)];
    return allocated;
}

}  // namespace drover::server
