// SPDX-License-Identifier: Apache-2.0
// Gives a check the devices that a plugin reports. Private to the suite.
#pragma once
#include <functional>

#include "drover/device.h"
#include "plugin-sdk/testing/bench.h"

namespace drover::sdk::testing {

using DeviceGroups = std::vector<DeviceGroup>;

inline constexpr char kNoDevice[] = "no device of this kind on this machine";

// Returns true if the end of a Fingerprint stream says that this machine has no such devices.
bool reports_no_devices(const Error& end);

// Runs `check` on the first fingerprint of a new process, because a running one may report only changes.
// Skips if the stream ends without one.
Verdict with_device_groups(Bench& bench, const std::function<Verdict(const DeviceGroups&)>& check);

}  // namespace drover::sdk::testing
