// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/node_outlook.h"

#include <algorithm>
#include <numeric>

namespace drover::server {
namespace {

std::optional<size_t> device_index(const Hardware& hardware, const model::AllocatedDeviceResource& held,
                                   const std::string& id) {
    for (const auto& group : hardware.groups) {
        const auto& info = *group.info;
        if (info.vendor() != held.vendor() || info.type() != held.type() || info.name() != held.name())
            continue;
        for (size_t at = group.first; at < group.end; ++at)
            if (hardware.devices[at].info->id() == id) return at;
    }
    return std::nullopt;
}

}  // namespace

NodeOutlook::NodeOutlook(const model::Node& node, const Hardware& hardware, const NodeUsage& usage,
                         const std::vector<AllocEnding>& endings, const ReservedPlacements& reserved)
    : node_(&node), free_(Amounts::free_on(node, usage)), free_parts_(hardware.free_parts(usage)) {
    is_unbounded_ = hardware.has_relatives;
    for (const auto& ending : endings) running_.emplace_back(ending, use_of(*ending.record->alloc, hardware));
    for (const auto& [reservation, placed] : reserved)
        reserved_.emplace_back(reservation, use_of(*placed, hardware));
}

NodeOutlook::Use NodeOutlook::use_of(const model::Allocation& alloc, const Hardware& hardware) {
    Use use{model::comparable(alloc.allocated_resources()), {}};
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& held : task.devices())
            for (const auto& id : held.device_ids()) {
                const auto at = device_index(hardware, held, id);
                if (at) use.devices.emplace_back(*at, device_parts(held.share()));
                is_unbounded_ |= !at;
            }
    return use;
}

bool NodeOutlook::might_fit(const Amounts& need, int64_t count, RunWindow window) const {
    if (is_unbounded_) return true;
    Amounts free = free_;
    auto parts = free_parts_;
    for (const auto& [ending, use] : running_) {
        if (ending.end.time > window.start) continue;
        free.plain.add(use.plain);
        for (const auto& [at, held] : use.devices) parts[at] += held;
    }
    const auto is_in_the_way = [&](const model::Forecast& reservation) {
        return expected_end(reservation).time > window.start && conflicts(reservation, node_->id(), window);
    };
    for (const auto& [reservation, use] : reserved_)
        if (is_in_the_way(*reservation))
            for (const auto& [at, held] : use.devices) parts[at] = std::min(parts[at], kDeviceParts - held);
    free.device_parts = std::accumulate(parts.begin(), parts.end(), int64_t{0});
    if (!free.covers(need, count)) return false;

    for (const auto& [reservation, unused] : reserved_) {
        if (!is_in_the_way(*reservation)) continue;
        Amounts at_start = free;
        for (const auto& [ending, use] : running_)
            if (ending.end.time > window.start && ends_before(*ending.record, *reservation))
                at_start.plain.add(use.plain);
        for (const auto& [other, use] : reserved_)
            if (is_in_the_way(*other) && runs_at(*other, reservation->start()))
                at_start.plain.subtract(use.plain);
        // Reservations never raise a node's usage beyond its capacity.
        for (auto* amount : {&at_start.plain.cpu, &at_start.plain.memory_mb, &at_start.plain.disk_mb})
            *amount = std::max<int64_t>(0, *amount);
        if (!at_start.covers(need, count)) return false;
    }
    return true;
}

}  // namespace drover::server
