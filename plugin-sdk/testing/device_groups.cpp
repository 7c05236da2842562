// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/device_groups.h"

#include "plugin-sdk/testing/device_calls.h"

namespace drover::sdk::testing {

bool reports_no_devices(const Error& end) {
    return end.code() == Code::Cancelled || end.code() == Code::Ok || end.code() == Code::NotFound;
}

Verdict with_device_groups(Bench& bench, const std::function<Verdict(const DeviceGroups&)>& check) {
    DROVER_TRY(PluginProcess * plugin, bench.relaunch_after_kill());
    const auto groups = DeviceFingerprint(plugin->channel()).next();
    if (groups) return check(*groups);
    if (reports_no_devices(groups.error())) return skipped("{}", kNoDevice);
    return Error(groups.error()).context("the first message of Fingerprint");
}

}  // namespace drover::sdk::testing
