// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/quota/quota_dimension.h"

#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/scheduler/hardware/node_cache.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Multiplies amounts from job and quota files, leaving enough range to add the results.
int64_t capped_product(uint64_t count, int64_t each) {
    constexpr int64_t kCap = INT64_MAX / 4;
    int64_t product = 0;
    return __builtin_mul_overflow(count, each, &product) ? kCap : std::min(product, kCap);
}

// The least that allocations without a node can count against a device limit.
struct LeastDevices {
    int64_t whole = 0;     // everything but shares of GPUs
    int64_t shares = 0;    // as fractions
    int64_t new_gpus = 0;  // that the most demanding request for shares adds
};

// Returns how many more GPUs are needed for `allocs` allocations that each take `parts` of `width` GPUs.
uint64_t gpus_to_add(const QuotaUse& used, const DeviceModel& kind, int64_t allocs, uint64_t width,
                     int64_t parts) {
    const auto fitting = [&](int64_t taken) {
        return std::clamp<int64_t>((kDeviceParts - taken) / parts, 0, allocs);
    };
    int64_t missing = capped_product(width, allocs);
    if (const auto own = used.shared_gpus.find(kind); own != used.shared_gpus.end())
        for (const auto& [key, taken] : own->second) missing -= fitting(taken);
    return missing <= 0 ? 0 : static_cast<uint64_t>((missing - 1) / fitting(0) + 1);
}

LeastDevices least_for_request(const QuotaDemand& demand, const HardwareRequest::DeviceRequest& request,
                               int64_t allocs, const QuotaDimension& limit, const QuotaUse& used) {
    int64_t least = INT64_MAX, added = INT64_MAX;
    bool may_share = false;
    const auto consider = [&](const model::Node& node) {
        for (const auto& devices : node.node_resources().devices())
            for (const auto& option : request.options) {
                const auto share = share_of(option, devices, device_memory_mb(devices),
                                            model::parent_group(node.node_resources(), devices));
                if (!share) continue;
                const DeviceModel kind{devices.vendor(), devices.type(), devices.name()};
                const uint64_t width = device_count(*option.request);
                const int64_t parts = device_parts(*share);
                int64_t counted = limit.of(
                    kind, capped_product(static_cast<uint64_t>(allocs), capped_product(width, parts)));
                least = std::min(least, counted);
                if (*share > 0 && model::is_accelerator(devices)) {
                    may_share = true;
                    counted = limit.of(
                        kind, capped_product(gpus_to_add(used, kind, allocs, width, parts), kDeviceParts));
                }
                added = std::min(added, counted);
            }
    };
    if (demand.node) consider(*demand.node);
    if (least == INT64_MAX) {
        const auto nodes = node_cache_of(demand.state);
        for (const auto& kind : nodes->kinds) consider(*kind.sample);
    }
    if (least == INT64_MAX) return {};
    return may_share ? LeastDevices{0, least, added} : LeastDevices{least};
}

LeastDevices least_devices(const QuotaDemand& demand, const QuotaDimension& limit, const QuotaUse& used) {
    LeastDevices sum;
    for (const auto& [group, count] : demand.unplaced) {
        const auto hardware = HardwareRequest::devices_of(*group);
        for (const auto& request : hardware.device_requests) {
            const auto one = least_for_request(demand, request, std::max<int64_t>(0, count), limit, used);
            sum = {capped_product(1, sum.whole + one.whole), capped_product(1, sum.shares + one.shares),
                   std::max(sum.new_gpus, one.new_gpus)};
        }
    }
    return sum;
}

QuotaUse use_without_devices(const QuotaDemand& demand, const model::TaskGroup& group) {
    QuotaUse use(model::ask_of(group, oversubscribes_memory(demand.state, demand.job)), "");
    const auto add_ports = [&](const auto& networks) {
        for (const auto& network : networks)
            use.ports += network.reserved_ports_size() + network.dynamic_ports_size();
    };
    add_ports(group.networks());
    for (const auto& task : group.tasks()) {
        use.cores += task.resources().cores();
        add_ports(task.resources().networks());
    }
    return use;
}

// Returns how much of the GPUs that `use` counts in full is left for more shares.
int64_t spare_parts(const QuotaUse& use, const QuotaDimension& dimension) {
    int64_t spare = 0;
    for (const auto& [kind, gpus] : use.shared_gpus) {
        int64_t parts = 0;
        for (const auto& [key, taken] : gpus) parts += std::max<int64_t>(0, kDeviceParts - taken);
        spare += dimension.of(kind, parts);
    }
    return spare;
}

std::vector<QuotaDemand> smallest_demands(const State& state, const model::Job& job,
                                          const std::function<int64_t(const model::TaskGroup&)>& count_of) {
    std::vector<QuotaDemand> out;
    std::map<std::string_view, GroupCounts> gangs;
    for (const auto& group : job.task_groups()) {
        const int64_t count = count_of(group);
        if (count == 0) continue;
        if (group.gang().empty())
            out.push_back({state, job, {{&group, 1}}});
        else
            gangs[group.gang()][&group] = count;
    }
    for (auto& [name, members] : gangs) out.push_back({state, job, std::move(members)});
    return out;
}

}  // namespace

int64_t QuotaDimension::of(const DeviceModel& kind, int64_t parts) const {
    model::NodeDeviceResource group;
    group.set_vendor(std::get<0>(kind));
    group.set_type(std::get<1>(kind));
    group.set_name(std::get<2>(kind));
    if (!device_named(*device, group)) return 0;
    return nodes && nodes->devices_per_card.contains(kind) ? parts / nodes->devices_per_card.at(kind) : parts;
}

int64_t QuotaDimension::of(const QuotaUse& use) const {
    if (!device) return scalar(use);
    int64_t parts = 0;
    for (const auto& [kind, used] : use.devices) parts += of(kind, used);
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

QuotaDimensions dimensions_of(const State& state, const model::QuotaResources& resources) {
    auto out = dimensions_of(resources);
    for (auto& one : out)  // a limit on one model counts its instances
        if (one.device && std::ranges::count(one.name, '/') < 2) one.nodes = node_cache_of(state);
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

int64_t QuotaDemand::of(const QuotaDimension& dimension, const QuotaUse& used) const {
    if (dimension.device) {
        std::optional<QuotaUse> merged;
        if (!placed.shared_gpus.empty()) merged.emplace(used).add(placed);
        const QuotaUse& both = merged ? *merged : used;
        const auto least = least_devices(*this, dimension, both);
        return (merged ? dimension.of(both) - dimension.of(used) : dimension.of(placed)) + least.whole +
               std::max(least.new_gpus, least.shares - spare_parts(both, dimension));
    }
    int64_t sum = dimension.of(placed);
    for (const auto& [group, count] : unplaced)
        sum = capped_product(1, sum) +
              capped_product(static_cast<uint64_t>(count), dimension.of(use_without_devices(*this, *group)));
    return sum;
}

double accelerators_needed(const State& state, const model::Job& job, const model::TaskGroup& group) {
    const auto wants_devices = [](const model::Task& task) { return !task.resources().devices().empty(); };
    if (std::ranges::none_of(group.tasks(), wants_devices)) return 0;
    const auto nodes = node_cache_of(state);
    int64_t parts = 0;
    for (const auto& type : nodes->accelerator_types) {
        model::RequestedDevice any;
        any.set_name(type);
        const auto least = least_devices({state, job, {{&group, 1}}}, {"", "", 0, nullptr, &any}, {});
        parts = capped_product(1, parts + least.whole + least.shares);
    }
    if (parts > 0) return static_cast<double>(parts) / kDeviceParts;
    double count = 0;  // no node has a matching accelerator
    for (const auto& task : group.tasks())
        for (const auto& device : task.resources().devices())
            if (model::requests_accelerator(device, nodes->accelerator_types))
                count += static_cast<double>(device_count(device));
    return count;
}

std::vector<QuotaDemand> startable_demands(const State& state, const model::Job& job) {
    return smallest_demands(state, job, [](const model::TaskGroup& group) { return group.count(); });
}

std::vector<QuotaDemand> waiting_demands(const State& state, const model::Job& job,
                                         const model::Evaluation& failed) {
    return smallest_demands(state, job, [&](const model::TaskGroup& group) -> int64_t {
        const auto found = failed.failed_tg_allocs().find(group.name());
        return found == failed.failed_tg_allocs().end() ? 0 : found->second.coalesced_failures() + 1;
    });
}

}  // namespace drover::server
