// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/oversize.h"

#include "model/devices.h"
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {

std::string describe_oversize(const State& state, const model::Job& job, const model::TaskGroup& group) {
    const auto need = Amounts::needed_by(group);
    int64_t cores = 0;
    for (const auto& task : group.tasks()) cores += task.resources().cores();
    bool any = false, has_cores = cores == 0, has_devices = false, has_memory = false, has_cpu = false;
    const auto cache = node_cache_of(state);
    for (const auto& entry : cache->entries) {
        const auto& node = *entry.node;
        if (!in_pool(job, node) || !node_ready(node) || !in_datacenters(job, node)) continue;
        const auto total = Amounts::free_on(node, {});
        any = true;
        has_cores = has_cores || std::ssize(free_cores(node, {})) >= cores;
        has_devices = has_devices || total.device_parts >= need.device_parts / total.replicas;
        has_memory = has_memory || total.plain.memory_mb >= need.plain.memory_mb;
        has_cpu = has_cpu || total.plain.cpu >= need.plain.cpu;
    }
    if (!any) return "";
    if (!has_cores) return fmt::format("{} core{}", cores, cores == 1 ? "" : "s");
    if (const int64_t count = need.device_parts / kDeviceParts; !has_devices)
        return count > 1 ? fmt::format("{} GPUs or other devices", count) : "GPU or other device";
    if (!has_memory) return fmt::format("{} MB of memory", need.plain.memory_mb);
    return has_cpu ? "" : fmt::format("{} MHz of CPU", need.plain.cpu);
}

std::string describe_invalid_count(const State& state, const model::RequestedDevice& request) {
    const HardwareRequest::Option option{&request, model::size_in_mib(request.memory()).value_or(0)};
    const size_t count = device_count(request);
    const auto cache = node_cache_of(state);
    const Hardware::Group* restricted = nullptr;
    for (const auto& entry : cache->entries)
        for (const auto& group : entry.hardware->groups) {
            if (group.end - group.first < count || !option.share_in(group)) continue;
            if (!group.valid_sets || group.valid_sets->has_size(count)) return "";
            restricted = &group;
        }
    if (!restricted || !restricted->valid_sets) return "";
    return fmt::format("requests {} of device {:?}, but {} works only in {}", count, request.name(),
                       model::group_name(*restricted->info), restricted->valid_sets->describe());
}

std::string describe_invalid_count(const State& state, const model::TaskGroup& group) {
    for (const auto& task : group.tasks())
        for (const auto& request : task.resources().devices())
            if (auto text = describe_invalid_count(state, request);
                !text.empty() && request.otherwise().empty())
                return text;
    return "";
}

}  // namespace drover::server
