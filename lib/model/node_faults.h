// SPDX-License-Identifier: Apache-2.0
// The node attributes and task events with which a client reports faulty hardware to the servers.
#pragma once
#include <string_view>

namespace drover::model {

// Present while the operator's check program fails, with its output. The node then takes no new work.
inline constexpr const char* kNodeCheckFailure = "unique.check.failure";
// Followed by an adapter's name. The value is "down" if its port has gone down.
inline constexpr std::string_view kRdmaAdapterPrefix = "unique.rdma.";
// The comma-separated IDs of the devices that services should leave.
inline constexpr const char* kEvacuatedDevices = "unique.devices.evacuate";
// Ends the health description of a device that an operator has released.
inline constexpr const char* kInMaintenance = "for maintenance; afterwards, run `drover node gpus return`";
// A key in the details of a task event that a faulty device caused.
inline constexpr const char* kDeviceFaultDetail = "device_fault";

}  // namespace drover::model
