// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runtime/suspend_detector.h"

#include "base/clock.h"
#include "base/log.h"
#include "model/clock_skew.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {
namespace {
// The shortest gap between checks that counts as a suspension. Shorter gaps are normal on a busy machine, and
// the heartbeat grace period covers them.
constexpr int64_t kSuspensionMinNs = 5 * kSecond;
}  // namespace

int64_t SuspendDetector::since() {
    return since(runtime_.running_now(), runtime_.unix_now());
}

int64_t SuspendDetector::since(int64_t running, int64_t unix_time) {
    std::lock_guard lock(mutex_);
    const int64_t silent = running - last_check_;
    if (last_check_ != 0 && silent >= kSuspensionMinNs)
        log::warn("server",
                  "this server was suspended: heartbeat, deployment and drain deadlines restart now",
                  {{"slept", format_duration(silent / kSecond * kSecond)}});
    if (last_check_ == 0 || silent >= kSuspensionMinNs) since_ = unix_time;
    if (const int64_t step = unix_time - running - boot_time_; last_check_ != 0 && model::is_skewed(step)) {
        log::warn("server", "this server's clock was stepped: deadlines restart now",
                  {{"by", format_duration(step / kSecond * kSecond)}});
        since_ = unix_time;
        stepped_at_ = running;
    }
    boot_time_ = unix_time - running;
    last_check_ = running;
    return since_;
}

std::optional<int64_t> SuspendDetector::step_age() {
    since();
    const std::lock_guard lock(mutex_);
    if (!stepped_at_) return std::nullopt;
    return last_check_ - *stepped_at_;
}

}  // namespace drover::server
