// SPDX-License-Identifier: Apache-2.0
// The device protocol as plain calls with a deadline each, on a PluginProcess. For tests.
#pragma once
#include <memory>
#include <vector>

#include "drover/device.h"
#include "plugin-sdk/testing/rpc.h"

namespace drover::sdk::testing {

// The Fingerprint stream, held open.
class DeviceFingerprint : public Rpc<std::vector<DeviceGroup>> {
 public:
    explicit DeviceFingerprint(const Channel& channel, std::optional<int64_t> timeout_ns = {});
    Result<std::vector<DeviceGroup>> next() { return result(); }
};

bool are_healthy(const DeviceGroup& group, const std::vector<std::string>& ids);
// Returns the IDs of the smallest valid set of healthy devices that includes `device`, or none.
std::vector<std::string> smallest_healthy_set(const DeviceGroup& group, const Device& device);

Result<DeviceReservation> reserve(const Channel& channel, const std::vector<std::string>& ids,
                                  const DeviceShare& share = {});
Result<DeviceReservation> reserve_claim(const Channel& channel, const DeviceClaim& claim);
Status prepare(const Channel& channel, const DeviceClaim& claim);
Status release(const Channel& channel, const DeviceClaim& claim);
std::unique_ptr<Rpc<std::vector<DeviceGroupStats>>> open_device_stats(const Channel& channel,
                                                                      int64_t interval_ns,
                                                                      int64_t timeout_ns);
// The first `samples` messages of the stream.
Result<std::vector<std::vector<DeviceGroupStats>>> device_stats(const Channel& channel, int64_t interval_ns,
                                                                size_t samples);

}  // namespace drover::sdk::testing
