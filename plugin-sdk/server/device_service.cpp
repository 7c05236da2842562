// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/device_service.h"

#include "plugin-sdk/wire/device_wire.h"

namespace drover::sdk {
namespace {

constexpr std::chrono::milliseconds kFingerprintPeriodMin{10};

// Keeps new tasks off the devices, and lets running tasks finish.
std::vector<DeviceGroup> drained(std::vector<DeviceGroup> groups, const std::string& why) {
    for (auto& group : groups)
        for (auto& device : group.devices) {
            if (!device.healthy) continue;
            device.healthy = false;
            device.draining = true;
            device.health_description = why;
        }
    return groups;
}

}  // namespace

grpc::ServerWriteReactor<devicepb::FingerprintResponse>* DeviceService::Fingerprint(
    grpc::CallbackServerContext*, const devicepb::FingerprintRequest*) {
    using Stream = PeriodicStream<devicepb::FingerprintResponse>;
    Fingerprinter<std::vector<DeviceGroup>> calls(
        pool_, fingerprint_timeout_ns_, [this] { return device_.fingerprint(); },
        [this] { fingerprints_.refresh(); });
    auto sample = [calls, last = std::optional<std::vector<DeviceGroup>>()]() mutable -> Stream::Sample {
        auto result = calls.next();
        if (!result && !last) return Stream::Skip{};
        auto now = result ? std::move(*result)
                          : Result<std::vector<DeviceGroup>>(drained(*last, calls.overdue_message()));
        if (!now) return wire::to_status(now.error());
        if (Status sound = wire::check_groups(*now); !sound) return wire::to_status(sound.error());
        if (last == *now) return Stream::Skip{};
        devicepb::FingerprintResponse message;
        wire::to_proto(*now, &message);
        last = std::move(*now);
        return message;
    };
    const auto period_ns =
        guarded("Fingerprint", "", [&]() -> Result<int64_t> { return device_.fingerprint_period_ns(); });
    if (!period_ns) return Stream::failed(rounds_, period_ns.error());
    const std::chrono::nanoseconds period(*period_ns);
    return new Stream(rounds_, std::max<std::chrono::nanoseconds>(period, kFingerprintPeriodMin),
                      std::move(sample), &fingerprints_);
}

grpc::ServerUnaryReactor* DeviceService::Reserve(grpc::CallbackServerContext* context,
                                                 const devicepb::ReserveRequest* request,
                                                 devicepb::ReserveResponse* response) {
    return run_call(pool_, context, response, "Reserve", "", [this, request, response]() -> Status {
        const DeviceClaim claim = wire::from_proto(*request);
        if (claim.device_ids.empty())
            return make_error(Code::InvalidArgument, "Reserve: device_ids is empty");
        const DeviceShare& share = claim.share;
        if (!(share.part >= 0 && share.part < 1) || share.memory_mb < 0)
            return make_error(Code::InvalidArgument, "Reserve: expected a share below 1, found {} ({} MiB)",
                              share.part, share.memory_mb);
        DROVER_TRY(const DeviceReservation reservation, device_.reserve_claim(claim));
        wire::to_proto(reservation, response);
        return {};
    });
}

grpc::ServerWriteReactor<devicepb::StatsResponse>* DeviceService::Stats(grpc::CallbackServerContext*,
                                                                        const devicepb::StatsRequest* request) {
    using Stream = PeriodicStream<devicepb::StatsResponse>;
    auto sample = [this]() -> Stream::Sample {
        auto now = guarded("Stats", "", [&] { return device_.stats(); });
        if (!now) return wire::to_status(now.error());
        devicepb::StatsResponse message;
        wire::to_proto(*now, &message);
        return message;
    };
    return new Stream(rounds_, stats_period(wire::duration_from_proto(request->collection_interval())),
                      std::move(sample));
}

grpc::ServerUnaryReactor* DeviceService::ClearFault(grpc::CallbackServerContext* context,
                                                    const devicepb::ClearFaultRequest* request,
                                                    devicepb::ClearFaultResponse*) {
    return run_call(pool_, context, nullptr, "ClearFault", "",
                    [this, request] { return device_.clear_fault(request->device_id()); });
}

grpc::ServerUnaryReactor* DeviceService::Prepare(grpc::CallbackServerContext* context,
                                                 const devicepb::DeviceClaim* request,
                                                 devicepb::PrepareResponse* response) {
    return run_call(pool_, context, response, "Prepare", "",
                    [this, request] { return device_.prepare_devices(wire::from_proto(*request)); });
}

grpc::ServerUnaryReactor* DeviceService::Release(grpc::CallbackServerContext* context,
                                                 const devicepb::DeviceClaim* request,
                                                 devicepb::ReleaseResponse* response) {
    return run_call(pool_, context, response, "Release", "",
                    [this, request] { return device_.release_devices(wire::from_proto(*request)); });
}

}  // namespace drover::sdk
