// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/device_lookup.h"

#include <algorithm>

#include "proto/model/resources.pb.h"

namespace drover::agent {
namespace {

bool provides(const sdk::DeviceGroup& group, const model::AllocatedDeviceResource& given) {
    if (given.vendor() != group.vendor || given.type() != group.type) return false;
    return given.name() == group.name || (!given.cards().empty() && !given.device_ids().empty() &&
                                          std::ranges::any_of(group.devices, [&](const sdk::Device& device) {
                                              return device.id == given.device_ids(0) &&
                                                     !device.pci_bus_id.empty() &&
                                                     device.pci_bus_id == given.cards(0);
                                          }));
}

}  // namespace

std::shared_ptr<DeviceSource> find_device_source(const DeviceSources& sources,
                                                 const model::AllocatedDeviceResource& given) {
    for (auto& source : sources())
        for (const auto& group : source->reported())
            if (provides(group, given)) return source;
    return nullptr;
}

std::vector<model::AllocatedDeviceResource> single_devices(const model::AllocatedDeviceResource& given) {
    auto common = given;
    common.clear_device_ids();
    common.clear_cards();
    std::vector<model::AllocatedDeviceResource> out(given.device_ids().size(), common);
    for (int i = 0; i < given.device_ids_size(); ++i) {
        out[i].add_device_ids(given.device_ids(i));
        out[i].add_cards(i < given.cards_size() ? given.cards(i) : "");
    }
    return out;
}

bool is_same_device(const model::AllocatedDeviceResource& a, const model::AllocatedDeviceResource& b) {
    return a.vendor() == b.vendor() && a.type() == b.type() && a.device_ids(0) == b.device_ids(0) &&
           (a.name() == b.name() || (!a.cards(0).empty() && a.cards(0) == b.cards(0)));
}

}  // namespace drover::agent
