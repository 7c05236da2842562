// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/device_calls.h"

#include "plugin-sdk/testing/rpc_wire.h"

namespace drover::sdk::testing {

namespace devicepb = wire::devicepb;

namespace {

Status call_with_claim(const Channel& channel, const char* method, const DeviceClaim& claim) {
    devicepb::DeviceClaim request;
    wire::to_proto(claim, &request);
    return call_rpc(channel, kDeviceService + method, request);
}

}  // namespace

DeviceFingerprint::DeviceFingerprint(const Channel& channel, std::optional<int64_t> timeout_ns)
    : Rpc(channel, kDeviceService + "Fingerprint", devicepb::FingerprintRequest(),
          timeout_ns.value_or(channel.timeout_ns),
          from_response<std::vector<DeviceGroup>, devicepb::FingerprintResponse>) {}

bool are_healthy(const DeviceGroup& group, const std::vector<std::string>& ids) {
    return std::ranges::all_of(ids, [&](const std::string& id) {
        const auto found = std::ranges::find(group.devices, id, &Device::id);
        return found != group.devices.end() && found->healthy;
    });
}

std::vector<std::string> smallest_healthy_set(const DeviceGroup& group, const Device& device) {
    std::vector<std::string> smallest;
    if (group.valid_sets.listed.empty() && device.healthy) smallest = {device.id};
    for (const auto& set : group.valid_sets.listed) {
        const bool is_smaller = smallest.empty() || set.size() < smallest.size();
        if (is_smaller && std::ranges::count(set, device.id) > 0 && are_healthy(group, set)) smallest = set;
    }
    return smallest;
}

Result<DeviceReservation> reserve(const Channel& channel, const std::vector<std::string>& ids,
                                  const DeviceShare& share) {
    return reserve_claim(channel, {"", "", "", "", ids, share});
}

Result<DeviceReservation> reserve_claim(const Channel& channel, const DeviceClaim& claim) {
    devicepb::ReserveRequest request;
    wire::to_proto(claim, &request);
    return call_rpc<DeviceReservation, devicepb::ReserveResponse>(channel, kDeviceService + "Reserve",
                                                                  request);
}

Status prepare(const Channel& channel, const DeviceClaim& claim) {
    return call_with_claim(channel, "Prepare", claim);
}

Status release(const Channel& channel, const DeviceClaim& claim) {
    return call_with_claim(channel, "Release", claim);
}

std::unique_ptr<Rpc<std::vector<DeviceGroupStats>>> open_device_stats(const Channel& channel,
                                                                      int64_t interval_ns,
                                                                      int64_t timeout_ns) {
    devicepb::StatsRequest request;
    *request.mutable_collection_interval() = wire::duration_to_proto(interval_ns);
    return begin_rpc<std::vector<DeviceGroupStats>, devicepb::StatsResponse>(
        channel, kDeviceService + "Stats", request, timeout_ns);
}

Result<std::vector<std::vector<DeviceGroupStats>>> device_stats(const Channel& channel, int64_t interval_ns,
                                                                size_t samples) {
    return open_device_stats(channel, interval_ns, channel.timeout_ns)->results(samples);
}

}  // namespace drover::sdk::testing
