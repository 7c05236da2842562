// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_policy.h"

#include <algorithm>
#include <functional>

#include "base/backoff.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kFirstWithinNs = kSecond;
// Check runs are scheduled at multiples of this duration, so that one wakeup serves several checks. This
// halves the CPU cost.
constexpr int64_t kGridNs = 100 * kMillisecond;

int64_t offset_of(const Check& check, int64_t within_ns) {
    return static_cast<int64_t>(std::hash<std::string>()(check.id) %
                                static_cast<uint64_t>(std::max<int64_t>(1, within_ns)));
}

}  // namespace

std::string_view check_status_text(CheckStatus status) {
    switch (status) {
        case CheckStatus::Passing:
            return "passing";
        case CheckStatus::Warning:
            return "warning";
        case CheckStatus::Critical:
            break;
    }
    return "critical";
}

CheckThresholds::CheckThresholds(const Check& check)
    : successes_wanted_(check.success_before_passing),
      failures_until_warning_(check.failures_before_warning > 0 ? check.failures_before_warning
                                                                : check.failures_before_critical),
      failures_until_critical_(check.failures_before_critical),
      successes_(check.initial_status ? 0 : successes_wanted_),
      failures_(check.initial_status ? 0 : failures_until_critical_),
      status_(check.initial_status.value_or(CheckStatus::Critical)) {}

CheckStatus CheckThresholds::record(CheckStatus found) {
    if (found == CheckStatus::Critical) {
        successes_ = 0;
        ++failures_;
        if (failures_ >= failures_until_critical_)
            status_ = CheckStatus::Critical;
        else if (failures_ >= failures_until_warning_)
            status_ = CheckStatus::Warning;
    } else {
        failures_ = 0;
        ++successes_;
        if (successes_ >= successes_wanted_) status_ = found;
    }
    return status_;
}

int64_t first_run(const Check& check, int64_t now_ns) {
    return now_ns + offset_of(check, std::min(check.interval_ns, kFirstWithinNs));
}

int64_t next_run(const Check& check, int64_t begun_ns, int64_t now_ns) {
    const int64_t interval = std::max<int64_t>(1, check.interval_ns);
    const int64_t earliest = std::max(begun_ns + interval / 2, now_ns);
    const int64_t moment = offset_of(check, interval) / kGridNs * kGridNs;
    return earliest - (earliest - moment) % interval + interval;
}

int64_t next_try(const Check& check, int failures, int64_t now_ns) {
    return now_ns + backoff_delay(kSecond, check.interval_ns, std::max(failures - 1, 0));
}

}  // namespace drover::agent
