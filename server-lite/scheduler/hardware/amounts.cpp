// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/amounts.h"

#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"

namespace drover::server {

Amounts Amounts::needed_by(const model::TaskGroup& group) {
    Amounts need{model::comparable(model::ask_of(group, false))};
    const auto hardware = HardwareRequest::of(group);
    for (const auto& request : hardware.device_requests) {
        int64_t least = INT64_MAX;
        for (const auto& option : request.options) {
            const auto count =
                static_cast<int64_t>(std::min<size_t>(device_count(*option.request), INT32_MAX));
            least = std::min(least, count * (option.memory_mb > 0 ? 1 : kDeviceParts));
        }
        // Take the maximum rather than the sum, because several requests may share a device.
        need.device_parts = std::max(need.device_parts, least);
    }
    return need;
}

Amounts Amounts::free_on(const model::Node& node, const NodeUsage& usage) {
    Amounts free{model::available(node)};
    free.plain.subtract(usage.used);
    for (const auto& group : node.node_resources().devices()) {
        free.device_parts += group.instances_size() * kDeviceParts;
        free.replicas = std::max<int64_t>(free.replicas, group.sharing().replicas());
    }
    // A device is held twice while an allocation waits for the one that it replaces there.
    for (const auto& [key, held] : usage.devices) free.device_parts -= std::min(held.parts, kDeviceParts);
    return free;
}

void Amounts::add(const model::Allocation& alloc, int sign) {
    const auto& resources = alloc.allocated_resources();
    if (sign > 0)
        plain.add(model::comparable(resources));
    else
        plain.subtract(model::comparable(resources));
    for (const auto& [name, task] : resources.tasks())
        for (const auto& device : task.devices())
            device_parts += server::device_parts(device.share()) * device.device_ids_size() * sign;
}

void Amounts::lower_to(const Amounts& other) {
    plain.cpu = std::min(plain.cpu, other.plain.cpu);
    plain.memory_mb = std::min(plain.memory_mb, other.plain.memory_mb);
    plain.disk_mb = std::min(plain.disk_mb, other.plain.disk_mb);
    device_parts = std::min(device_parts, other.device_parts);
}

}  // namespace drover::server
