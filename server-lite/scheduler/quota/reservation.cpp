// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/reservation.h"

#include <algorithm>

#include "base/clock.h"
#include "model/device_model.h"
#include "model/status.h"

namespace drover::server {
namespace {

// Longer limits count as none. This also keeps the sum over a chain of reservations from overflowing.
constexpr int64_t kTimeLimitMaxNs = kHour * 24 * 366;
constexpr int64_t kAssumedRunNs = kHour;  // of a waiting job without a time limit
constexpr int64_t kDistantStartNs = 24 * kHour;

// Stays within the node's capacity, so that running allocations can still be updated in place.
void raise_usage(NodeUsage& usage, const NodeUsage& peak, const model::Node& node) {
    const auto raise = [](int64_t& value, int64_t to, int64_t capacity) {
        value = std::max(value, std::min(to, capacity));
    };
    const auto unite = [](auto& set, const auto& more) {
        for (const auto& item : more)
            if (!set.contains(item)) set.insert(item);
    };
    const auto capacity = model::available(node);
    raise(usage.used.cpu, peak.used.cpu, capacity.cpu);
    raise(usage.used.memory_mb, peak.used.memory_mb, capacity.memory_mb);
    raise(usage.used.disk_mb, peak.used.disk_mb, capacity.disk_mb);
    raise(usage.allocs, peak.allocs, node.node_max_allocs());
    for (const auto& [key, held] : peak.devices) {
        raise(usage.devices[key].parts, held.parts, kDeviceParts);
        usage.devices[key].identity = held.identity;
        unite(usage.devices[key].tenants, held.tenants);
    }
    for (const auto& [numa, mb] : peak.bound_memory_mb) raise(usage.bound_memory_mb[numa], mb, mb);
    unite(usage.ports, peak.ports);
    unite(usage.cores, peak.cores);
}

std::vector<model::DeviceIdentity> devices_held_by(const model::Allocation& alloc) {
    std::vector<model::DeviceIdentity> devices;
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& given : task.devices())
            for (int i = 0; i < given.device_ids_size(); ++i) devices.push_back(model::identity_of(given, i));
    return devices;
}

bool is_healthy_on(const model::Node& node, const model::DeviceIdentity& device) {
    const auto is_it = [&](const model::NodeDevice& one) { return one.id() == device.id && one.healthy(); };
    return std::ranges::any_of(node.node_resources().devices(), [&](const auto& group) {
        return std::ranges::any_of(group.instances(), is_it);
    });
}

bool overlaps(const model::DeviceIdentity& a, const model::DeviceIdentity& b) {
    const model::DeviceList unlisted;
    return unlisted.is_same(a, b) || unlisted.exclude_each_other(a, b);
}

}  // namespace

int64_t group_time_limit(const model::TaskGroup& group) {
    return group.max_run_duration() > kTimeLimitMaxNs ? 0 : group.max_run_duration();
}

int64_t time_limit_of(const model::Job& job) {
    int64_t longest = 0;
    for (const auto& group : job.task_groups()) {
        if (group_time_limit(group) == 0) return 0;
        longest = std::max(longest, group_time_limit(group));
    }
    return longest;
}

ExpectedEnd expected_end(const AllocRecord& record, int64_t now) {
    if (record.brief.server_terminal) return {now};
    if (!record.job || !model::runs_to_completion(record.job->type())) return {};
    const int64_t placed = record.brief.create_time;
    const auto& job = *record.job;
    const auto* group = job.task_groups_size() == 1 ? &job.task_groups(0)
                                                    : model::find_group(job, record.alloc->task_group());
    if (group && !group->gang().empty() && record.alloc->gang().deadline() != 0)
        return {std::max(now, record.alloc->gang().deadline())};
    if (const int64_t limit = group ? group_time_limit(*group) : 0) return {std::max(now, placed + limit)};
    return {now + std::clamp<int64_t>(now - placed, 0, kTimeLimitMaxNs), true};
}

ExpectedEnd expected_end(const model::Forecast& reservation) {
    if (reservation.time_limit() == 0) return {reservation.start() + kAssumedRunNs, true};
    return {reservation.start() + reservation.time_limit(), reservation.estimated()};
}

bool ends_before(const AllocRecord& record, const model::Forecast& reservation) {
    const auto end = expected_end(record, reservation.made_at());
    const bool unforeseen = end.estimated && record.brief.create_time > reservation.made_at();
    return end.time <= reservation.start() && !unforeseen;
}

bool runs_at(const model::Forecast& reservation, int64_t time) {
    return reservation.start() <= time && time < expected_end(reservation).time;
}

bool is_distant(const model::Forecast& reservation) {
    return reservation.start() - reservation.made_at() > kDistantStartNs;
}

bool is_intact(const State& state, const model::Forecast& reservation) {
    for (const auto& placed : reservation.placements()) {
        const auto node = state.node(placed.node_id());
        if (!node) return false;
        const auto devices = devices_held_by(placed);
        if (devices.empty()) continue;
        for (const auto& record : state.node_allocs(node->id())) {
            const bool stays = record->brief.create_time >= reservation.made_at() ||
                               expected_end(*record, reservation.made_at()).time == kNeverEnds;
            if (!stays || !holds_resources(*record)) continue;
            const auto held = devices_held_by(*record->alloc);
            if (std::ranges::find_first_of(held, devices, overlaps) != held.end()) return false;
        }
        if (!std::ranges::all_of(devices, [&](const auto& one) { return is_healthy_on(*node, one); }))
            return false;
    }
    return true;
}

QuotaUse reserved_use(const model::Forecast& reservation) {
    QuotaUse use;
    for (const auto& placed : reservation.placements()) use.add(QuotaUse(placed));
    return use;
}

std::set<std::string_view> reserved_nodes(const model::Forecast& reservation) {
    std::set<std::string_view> ids;
    for (const auto& placed : reservation.placements())
        if (!placed.node_id().empty()) ids.insert(placed.node_id());
    return ids;
}

Reservations reservations_at(const model::QueueContext& queue, int64_t time) {
    Reservations out;
    for (const auto& reservation : queue.reservations())
        if (expected_end(reservation).time > time) out.push_back(&reservation);
    return out;
}

bool reserves_node(const model::Forecast& reservation, const std::string& node_id) {
    return std::ranges::any_of(reservation.placements(),
                               [&](const auto& placed) { return placed.node_id() == node_id; });
}

bool conflicts(const model::Forecast& reservation, const std::string& node_id, RunWindow window) {
    if (window.time_limit > 0) return window.start + window.time_limit > reservation.start();
    const auto& open = reservation.open_nodes();
    return std::find(open.begin(), open.end(), node_id) == open.end();
}

bool conflicts_in_quota(const model::Forecast& reservation, RunWindow window) {
    if (window.time_limit > 0) return window.start + window.time_limit > reservation.start();
    return !reservation.estimated() || !is_distant(reservation);
}

void add_reserved_usage(NodeUsage& usage, const State& state, const model::Node& node,
                        const Reservations& reservations, const std::set<std::string>& vacated) {
    NodeUsage peak = usage;
    auto running = state.node_allocs(node.id());
    std::erase_if(running, [&](const AllocPtr& record) {
        return !holds_resources(*record) || vacated.contains(record->alloc->id());
    });
    // In order of time, each allocation enters and leaves `peak` about once.
    auto by_start = reservations;
    std::ranges::sort(by_start, {}, &model::Forecast::start);
    std::vector<bool> ended(running.size()), started(by_start.size());
    for (const auto* reservation : by_start) {
        for (size_t i = 0; i < running.size(); ++i) {
            if (ended[i] == ends_before(*running[i], *reservation)) continue;
            ended[i] = !ended[i];
            (ended[i] ? subtract_usage : add_usage)(peak, *running[i]->alloc);
        }
        for (size_t i = 0; i < by_start.size(); ++i) {
            if (started[i] == runs_at(*by_start[i], reservation->start())) continue;
            started[i] = !started[i];
            for (const auto& placed : by_start[i]->placements())
                if (placed.node_id() == node.id()) (started[i] ? add_usage : subtract_usage)(peak, placed);
        }
        raise_usage(usage, peak, node);
    }
}

}  // namespace drover::server
