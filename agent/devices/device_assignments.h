// SPDX-License-Identifier: Apache-2.0
// What a plugin learns about each device of a claim: the slots of a share, and the job's config. Pure.
#pragma once
#include <span>

#include "agent/devices/device_lookup.h"
#include "proto/client/devices.pb.h"

namespace drover::agent {

// Returns the job's `config` block as MessagePack, or an empty string if the group has no schema.
Result<std::string> encode_device_config(const sdk::DeviceGroup& group,
                                         const model::AllocatedDeviceResource& given);
Status assign_configs(const ReportedDevices& reported, client::DeviceClaim& claim);

bool needs_slots(const ReportedDevices& reported, const client::DeviceClaim& claim);
// Gives each share the lowest slots that none of `others` has. Returns a device that has too few left, or
// null.
const model::AllocatedDeviceResource* assign_slots(const ReportedDevices& reported,
                                                   std::span<const client::DeviceClaim* const> others,
                                                   client::DeviceClaim& claim);
bool has_slots(const client::DeviceClaim& claim);

// If the shares differ, the result has the smallest, so that the plugin never wipes a device that others use.
sdk::DeviceClaim to_plugin_claim(const client::DeviceClaim& record);

}  // namespace drover::agent
