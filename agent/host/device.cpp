// SPDX-License-Identifier: Apache-2.0
#include "agent/host/device.h"

#include "model/device_model.h"

namespace drover::agent {

std::string device_class_name(const sdk::DeviceGroup& group) {
    if (group.device_class == sdk::DeviceClass::Unspecified) return "";
    const bool accelerator = group.device_class == sdk::DeviceClass::Accelerator;
    return std::string(accelerator ? model::kAcceleratorClass : model::kOtherDeviceClass);
}

bool is_accelerator_group(const sdk::DeviceGroup& group) {
    return model::is_accelerator(device_class_name(group), group.type);
}

model::DeviceIdentity device_identity(const std::string& plugin, const sdk::DeviceGroup& group,
                                      const sdk::Device& device) {
    return {.plugin = plugin,
            .id = device.id,
            .parent = device.parent,
            .vendor = group.vendor,
            .group = fmt::format("{}/{}/{}", group.vendor, group.type, group.name),
            .address = device.pci_bus_id,
            .has_class = group.device_class != sdk::DeviceClass::Unspecified};
}

}  // namespace drover::agent
