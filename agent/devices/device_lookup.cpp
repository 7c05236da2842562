// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/device_lookup.h"

namespace drover::agent {

ReportedDevices::ReportedDevices(const DeviceSources& sources) {
    for (const auto& source : sources())
        for (auto& reported : source->reported()) {
            const auto group = std::make_shared<const sdk::DeviceGroup>(std::move(reported));
            groups_.push_back({source, group});
            for (const auto& device : group->devices) {
                list_.add(device_identity(source->name(), *group, device));
                devices_.push_back({source, group, &device});
            }
        }
}

const ReportedDevices::Entry* ReportedDevices::find(const model::DeviceIdentity& held) const {
    const auto at = list_.find(held);
    return at ? &devices_[*at] : nullptr;
}

const ReportedDevices::Entry* ReportedDevices::find_group(const model::AllocatedDeviceResource& given) const {
    if (!given.device_ids().empty())
        if (const auto* entry = find(model::identity_of(given, 0))) return entry;
    for (const auto& entry : groups_)
        if (const auto& group = *entry.group;
            group.vendor == given.vendor() && group.type == given.type() && group.name == given.name())
            return &entry;
    return nullptr;
}

std::vector<model::AllocatedDeviceResource> single_devices(const model::AllocatedDeviceResource& given) {
    auto common = given;
    common.clear_device_ids();
    common.clear_cards();
    common.clear_parents();
    std::vector<model::AllocatedDeviceResource> out(given.device_ids().size(), common);
    for (int i = 0; i < given.device_ids_size(); ++i) {
        const auto device = model::identity_of(given, i);
        out[i].add_device_ids(device.id);
        out[i].add_cards(device.address);
        out[i].add_parents(device.parent);
    }
    return out;
}

}  // namespace drover::agent
