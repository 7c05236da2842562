// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/device_assignments.h"

#include <algorithm>
#include <cmath>

#include "agent/host/config_schema.h"

namespace drover::agent {
namespace {

// Returns 0 unless the device is a share of a group whose only measure is replicas.
int64_t slots_of_device(const ReportedDevices& reported, const model::AllocatedDeviceResource& device) {
    const auto* entry = device.share() > 0 ? reported.find_group(device) : nullptr;
    if (entry == nullptr || entry->group->device_class == sdk::DeviceClass::Unspecified) return 0;
    const auto& sharing = entry->group->sharing;
    return sharing.memory_mb == 0 && sharing.replicas > 1 ? sharing.replicas : 0;
}

bool holds_slot(const client::DeviceClaim& claim, const std::string& id, int64_t slot) {
    const auto found = claim.assignments().find(id);
    return found != claim.assignments().end() && std::ranges::count(found->second.slots(), slot) > 0;
}

}  // namespace

Result<std::string> encode_device_config(const sdk::DeviceGroup& group,
                                         const model::AllocatedDeviceResource& given) {
    if (!group.config_schema && given.has_config())
        return Error(Code::InvalidArgument, "the device block has a config, but its plugin takes none");
    if (!group.config_schema) return std::string();
    DROVER_TRY(const auto schema,
               ConfigSchema::compile(*group.config_schema).context("the plugin's config schema"));
    const auto no_variables = [] { return std::map<std::string, std::string>(); };
    return schema.to_msgpack(given.config(), no_variables).context("invalid config");
}

Status assign_configs(const ReportedDevices& reported, client::DeviceClaim& claim) {
    for (const auto& device : claim.devices()) {
        const auto* entry = reported.find_group(device);
        if (entry == nullptr) continue;
        DROVER_TRY(auto config, encode_device_config(*entry->group, device));
        if (!config.empty())
            (*claim.mutable_assignments())[device.device_ids(0)].set_config(std::move(config));
    }
    return {};
}

bool needs_slots(const ReportedDevices& reported, const client::DeviceClaim& claim) {
    return std::ranges::any_of(claim.devices(),
                               [&](const auto& one) { return slots_of_device(reported, one) > 0; });
}

const model::AllocatedDeviceResource* assign_slots(const ReportedDevices& reported,
                                                   std::span<const client::DeviceClaim* const> others,
                                                   client::DeviceClaim& claim) {
    for (const auto& device : claim.devices()) {
        const auto& id = device.device_ids(0);
        const int64_t slots = slots_of_device(reported, device);
        if (slots == 0) continue;
        int64_t missing = std::max<int64_t>(1, std::llround(device.share() * static_cast<double>(slots)));
        for (int64_t slot = 0; slot < slots && missing > 0; ++slot) {
            const auto holds = [&](const client::DeviceClaim* other) {
                return other->plugin() == claim.plugin() && holds_slot(*other, id, slot);
            };
            if (holds(&claim) || std::ranges::any_of(others, holds)) continue;
            (*claim.mutable_assignments())[id].add_slots(slot);
            --missing;
        }
        if (missing > 0) return &device;
    }
    return nullptr;
}

bool has_slots(const client::DeviceClaim& claim) {
    return std::any_of(claim.assignments().begin(), claim.assignments().end(),
                       [](const auto& entry) { return !entry.second.slots().empty(); });
}

sdk::DeviceClaim to_plugin_claim(const client::DeviceClaim& record) {
    sdk::DeviceClaim out{record.alloc_id(), record.task(), record.namespace_(), record.job_id(), {}};
    for (const auto& device : record.devices()) {
        const auto& id = device.device_ids(0);
        if (std::ranges::count(out.device_ids, id) == 0) out.device_ids.push_back(id);
        if (device.share() > 0 && (out.share.part == 0 || device.share() < out.share.part))
            out.share = {device.share(), device.memory_mb()};
        if (const auto found = record.assignments().find(id); found != record.assignments().end())
            out.assignments[id] = {{found->second.slots().begin(), found->second.slots().end()},
                                   found->second.config()};
    }
    return out;
}

}  // namespace drover::agent
