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
// The comma-separated IP addresses that services should leave, because the node no longer has them.
inline constexpr const char* kEvacuatedAddresses = "unique.network.evacuate";
// An attribute of a device group whose CDI specification covers only some devices: the comma-separated IDs of
// the others, which images cannot use.
inline constexpr const char* kCdiMissingIds = "unique.cdi_missing_ids";
// Ends the health description of a device that an operator has released.
inline constexpr const char* kInMaintenance = "for maintenance; afterwards, run `drover node gpus return`";
// A key in the details of a task event that a faulty device caused.
inline constexpr const char* kDeviceFaultDetail = "device_fault";
// The type of the task event of a gang's member that cannot connect to rank 0.
inline constexpr const char* kLeaderUnreachableEvent = "Gang Leader Unreachable";

}  // namespace drover::model
