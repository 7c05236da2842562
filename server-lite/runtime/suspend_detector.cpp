// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runtime/suspend_detector.h"

#include "base/clock.h"
#include "base/log.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {
// Less is what the grace of heartbeats is for, and what a busy machine does now and then.
constexpr int64_t kSleepMin = 5 * kSecond;
}  // namespace

int64_t SuspendDetector::since() {
    return since(runtime_.running_now(), runtime_.unix_now());
}

int64_t SuspendDetector::since(int64_t running, int64_t unix_time) {
    std::lock_guard lock(mutex_);
    const int64_t silent = running - looked_;
    if (looked_ != 0 && silent >= kSleepMin)
        log::warn("server", "this server slept: nodes, deployments and drains have their time from now on",
                  {{"slept", format_duration(silent / kSecond * kSecond)}});
    if (looked_ == 0 || silent >= kSleepMin) since_ = unix_time;
    looked_ = running;
    return since_;
}

}  // namespace drover::server
