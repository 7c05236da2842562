// SPDX-License-Identifier: Apache-2.0
// Checks how a device plugin prepares and releases devices, and reports that one has failed.
#include "base/uuid.h"
#include "plugin-sdk/testing/device_calls.h"
#include "plugin-sdk/testing/device_groups.h"
#include "plugin-sdk/testing/outside.h"

namespace drover::sdk::testing {
namespace {

std::vector<std::string> first_healthy_set(const std::vector<DeviceGroup>& groups) {
    for (const DeviceGroup& group : groups)
        for (const Device& device : group.devices)
            if (auto ids = smallest_healthy_set(group, device); !ids.empty()) return ids;
    return {};
}

// Makes a check's calls for a new claim on the first healthy device, and releases the claim afterwards.
class ClaimCalls {
 public:
    using Steps = std::function<Status(ClaimCalls&)>;

    static Verdict run(Bench& bench, const Steps& steps) {
        return with_device_groups(bench, [&](const DeviceGroups& groups) -> Verdict {
            const auto ids = first_healthy_set(groups);
            if (ids.empty()) return skipped("no healthy device on this machine");
            ClaimCalls calls(bench, ids);
            const Status status = steps(calls);
            (void)calls.release("");
            if (status) return {};
            return status.error().code() == Code::Unimplemented ? skipped("{}", status.error().message())
                                                                : status.error();
        });
    }

    Status prepare(std::string_view what) { return repeat(testing::prepare, what); }
    Status release(std::string_view what) { return repeat(testing::release, what); }
    Status reserve() {
        DROVER_TRY(PluginProcess * plugin, bench_.running());
        DROVER_CHECK(reserve_claim(plugin->channel(), claim_).context("Reserve after Prepare"));
        return {};
    }
    Status crash() {
        DROVER_CHECK(bench_.relaunch_after_kill());
        return {};
    }
    void next_allocation() { claim_.alloc_id = new_uuid(); }

 private:
    ClaimCalls(Bench& bench, const std::vector<std::string>& device_ids)
        : bench_(bench), claim_{new_uuid(), "check", "default", "drover-check", device_ids} {}

    Status repeat(Status (*call)(const Channel&, const DeviceClaim&), std::string_view what) {
        DROVER_TRY(PluginProcess * plugin, bench_.running());
        return with_retries(bench_, [&] { return call(plugin->channel(), claim_); }).context(what);
    }

    Bench& bench_;
    DeviceClaim claim_;
};

Verdict check_prepare(Bench& bench) {
    return ClaimCalls::run(bench, [](ClaimCalls& calls) -> Status {
        DROVER_CHECK(calls.prepare("Prepare"));
        DROVER_CHECK(calls.prepare("a repeated Prepare"));
        return calls.reserve();
    });
}

Verdict check_release(Bench& bench) {
    return ClaimCalls::run(bench, [](ClaimCalls& calls) -> Status {
        DROVER_CHECK(calls.prepare("Prepare"));
        DROVER_CHECK(calls.release("Release"));
        DROVER_CHECK(calls.release("a repeated Release"));
        calls.next_allocation();
        return calls.prepare("Prepare for the next allocation");
    });
}

Verdict check_release_unprepared(Bench& bench) {
    return ClaimCalls::run(bench, [](ClaimCalls& calls) { return calls.release("Release without Prepare"); });
}

Verdict check_claim_after_crash(Bench& bench) {
    return ClaimCalls::run(bench, [](ClaimCalls& calls) -> Status {
        DROVER_CHECK(calls.prepare("Prepare"));
        DROVER_CHECK(calls.crash());
        DROVER_CHECK(calls.prepare("a repeated Prepare after a crash"));
        DROVER_CHECK(calls.crash());
        DROVER_CHECK(calls.release("Release after a crash"));
        calls.next_allocation();
        return calls.prepare("Prepare for the next allocation, after a crash and Release");
    });
}

size_t count_healthy_devices(const std::vector<DeviceGroup>& groups) {
    size_t count = 0;
    for (const DeviceGroup& group : groups)
        for (const Device& device : group.devices) count += device.healthy;
    return count;
}

Verdict check_device_failure(Bench& bench) {
    if (bench.config().outside.disconnect.empty())
        return skipped("to make a device fail, set disconnect and reconnect in the outside block of -config");
    DROVER_TRY(PluginProcess * plugin, bench.relaunch_after_kill());
    DeviceFingerprint stream(plugin->channel(), 0);
    if (!eventually([&] { return stream.answered(); }, bench.options().call_timeout_ns))
        return failed("expected a first Fingerprint message, found none");
    DROVER_TRY(const auto before, stream.next().context("Fingerprint"));
    Outage outage(bench, Outage::Disconnect);
    DROVER_CHECK(outage.begin());
    const int64_t deadline = mono_now() + health_change_ns(bench);
    while (eventually([&] { return stream.answered() || bench.stopped(); }, deadline - mono_now()) &&
           !bench.stopped()) {
        DROVER_TRY(const auto now, stream.next().context("Fingerprint after a device failed"));
        if (count_healthy_devices(now) >= count_healthy_devices(before)) continue;
        DROVER_CHECK(outage.end());
        return {};
    }
    return failed("expected a Fingerprint message with fewer healthy devices, found none");
}

}  // namespace

const std::vector<Check>& claim_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"device/prepare", "Prepare is idempotent, and Reserve works after it", Device, Plugin,
         check_prepare},
        {"device/release", "Release is idempotent, and frees the device for the next allocation", Device,
         Plugin, check_release},
        {"device/release-unprepared", "Release succeeds without Prepare", Device, Plugin,
         check_release_unprepared},
        {"device/claim-after-crash", "Prepare and Release work after kill -9 of the plugin", Device, Plugin,
         check_claim_after_crash},
        {"device/failure", "The fingerprint stream reports a device that fails", Device, Plugin,
         check_device_failure},
    };
    return table;
}

}  // namespace drover::sdk::testing
