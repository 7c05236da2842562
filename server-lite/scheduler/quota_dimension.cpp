// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota_dimension.h"

#include "base/strings.h"
#include "server-lite/scheduler/device_match.h"
#include "server-lite/scheduler/hardware_offer.h"
#include "server-lite/scheduler/node_cache.h"
#include "server-lite/state/node_pools.h"
#include "server-lite/state/request_mix.h"

namespace drover::server {
namespace {

// Multiplies amounts from job and quota files, leaving enough range to add the results.
int64_t capped_product(uint64_t count, int64_t each) {
    constexpr int64_t kCap = INT64_MAX / 4;
    int64_t product = 0;
    return __builtin_mul_overflow(count, each, &product) ? kCap : std::min(product, kCap);
}

// Returns the least that a device request can count against `limit` on the node, or INT64_MAX if the node has
// no matching device.
int64_t least_parts_on(const model::Node& node, const HardwareRequest::DeviceRequest& request,
                       const model::RequestedDevice& limit) {
    int64_t least = INT64_MAX;
    for (const auto& devices : node.node_resources().devices())
        for (const auto& option : request.options)
            if (const auto share = share_of(option, devices, device_memory_mb(devices))) {
                const size_t count = device_named(limit, devices) ? device_count(*option.request) : 0;
                least = std::min(least, capped_product(count, device_parts(*share)));
            }
    return least;
}

int64_t least_amount(const QuotaDemand& demand, const model::TaskGroup& group,
                     const QuotaDimension& dimension) {
    if (!dimension.device) {
        QuotaUse use(model::ask_of(group, oversubscribes_memory(demand.state, demand.job)));
        const auto add_ports = [&](const auto& networks) {
            for (const auto& network : networks)
                use.ports += network.reserved_ports_size() + network.dynamic_ports_size();
        };
        add_ports(group.networks());
        for (const auto& task : group.tasks()) {
            use.cores += task.resources().cores();
            add_ports(task.resources().networks());
        }
        return dimension.of(use);
    }
    int64_t sum = 0;
    const auto hardware = HardwareRequest::devices_of(group);
    for (const auto& request : hardware.device_requests) {
        int64_t least = demand.node ? least_parts_on(*demand.node, request, *dimension.device) : INT64_MAX;
        if (least == INT64_MAX) {
            const auto nodes = node_cache_of(demand.state);
            for (const auto& kind : nodes->kinds)
                least = std::min(least, least_parts_on(*kind.sample, request, *dimension.device));
        }
        if (least != INT64_MAX) sum = capped_product(1, sum + least);
    }
    return sum;
}

}  // namespace

int64_t devices_of(const QuotaUse& use, const model::RequestedDevice& limit) {
    int64_t parts = 0;
    for (const auto& [name, used] : use.devices) {
        model::NodeDeviceResource device;
        device.set_vendor(std::get<0>(name));
        device.set_type(std::get<1>(name));
        device.set_name(std::get<2>(name));
        if (device_named(limit, device)) parts += used;
    }
    return parts;
}

std::string QuotaDimension::text(int64_t value) const {
    return device ? fmt::format("{:g}", static_cast<double>(value) / kDeviceParts) : std::to_string(value);
}

QuotaDimensions dimensions_of(const model::QuotaResources& resources) {
    QuotaDimensions out;
    const auto add = [&](std::string_view name, std::string_view unit, int64_t amount,
                         int64_t (*scalar)(const QuotaUse&)) {
        if (amount != 0) out.push_back({name, unit, std::max<int64_t>(0, amount), scalar});
    };
    add("cpu", " MHz", resources.cpu(), [](const QuotaUse& use) { return use.sum.cpu; });
    add("cores", "", resources.cores(), [](const QuotaUse& use) { return use.cores; });
    add("memory", " MB", resources.memory_mb(), [](const QuotaUse& use) { return use.sum.memory_mb; });
    add("memory_max", " MB", resources.memory_max_mb(),
        [](const QuotaUse& use) { return use.sum.memory_max_mb; });
    add("allocations", "", resources.allocations(), [](const QuotaUse& use) { return use.allocs; });
    add("disk", " MB", resources.disk_mb(), [](const QuotaUse& use) { return use.sum.disk_mb; });
    add("ports", "", resources.ports(), [](const QuotaUse& use) { return use.ports; });
    // Unlike the other amounts, a device count of 0 means none.
    for (const auto& device : resources.devices())
        out.push_back(
            {device.name(), "", capped_product(device_count(device), kDeviceParts), nullptr, &device});
    return out;
}

std::string_view quota_name_of(const State& state, std::string_view ns) {
    const auto* found = state.namespaces.find(ns);
    return found ? std::string_view((*found)->quota()) : std::string_view();
}

const model::QuotaLimit& quota_limit_in(const State& state, std::string_view quota, std::string_view region) {
    if (const auto* found = state.quotas.find(quota))
        for (const auto& limit : (*found)->limits())
            if (limit.region() == region) return limit;
    return model::QuotaLimit::default_instance();
}

std::vector<AllocPtr> allocs_of_quota(const State& state, std::string_view quota) {
    std::vector<AllocPtr> out;
    const auto add = [&](std::string_view id, std::monostate) {
        if (auto record = state.alloc(id); takes_quota(*record)) out.push_back(std::move(record));
    };
    for (const auto& ns : state.namespaces.in(Namespaces::ByQuota, quota))
        state.allocs.index(Allocs::ByJob)
            .scan_prefix(job_key(ns->name(), ""), [&](std::string_view, const auto& ids) { ids.each(add); });
    return out;
}

int64_t QuotaDemand::of(const QuotaDimension& dimension) const {
    int64_t sum = dimension.of(placed);
    for (const auto& [group, count] : unplaced)
        sum = capped_product(1, sum) +
              capped_product(static_cast<uint64_t>(count), least_amount(*this, *group, dimension));
    return sum;
}

double gpus_needed(const State& state, const model::Job& job, const model::TaskGroup& group) {
    model::RequestedDevice any_gpu;
    any_gpu.set_name(std::string(kGpuDeviceType));
    if (const int64_t parts = least_amount({state, job}, group, {"", "", 0, nullptr, &any_gpu}))
        return static_cast<double>(parts) / kDeviceParts;
    double count = 0;  // no node has a matching GPU
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices())
            if (const auto name = split(device.name(), '/');
                !name.empty() && name[name.size() > 1 ? 1 : 0] == kGpuDeviceType)
                count += static_cast<double>(device_count(device));
    return count;
}

std::vector<QuotaDemand> startable_demands(const State& state, const model::Job& job) {
    std::vector<QuotaDemand> out;
    std::map<std::string_view, GroupCounts> gangs;
    for (const auto& group : job.task_groups()) {
        if (!group.gang().empty())
            gangs[group.gang()][&group] = group.count();
        else if (group.count() > 0)
            out.push_back({state, job, {{&group, 1}}});
    }
    for (auto& [name, members] : gangs) out.push_back({state, job, std::move(members)});
    return out;
}

}  // namespace drover::server
