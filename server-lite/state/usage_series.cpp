// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/usage_series.h"

#include <algorithm>

#include "base/clock.h"

namespace drover::server {
namespace {

constexpr int64_t kEpochYear = 1970, kMonthsPerYear = 12;

// Saturates instead of overflowing.
void accrue(int64_t& total, int64_t rate, int64_t seconds) {
    int64_t amount = 0;
    if (__builtin_mul_overflow(rate, seconds, &amount) || __builtin_add_overflow(total, amount, &total))
        total = INT64_MAX;
}

void extend_series(cmd::UsageSeries& series, const UsagePeriod& period, const cmd::UsageAccount& account,
                   int64_t now) {
    auto& gpu = *series.mutable_gpu();
    auto& cpu = *series.mutable_cpu();
    cpu.Resize(gpu.size(), 0);
    const int64_t oldest = period.oldest_at(now), last = period.number_at(now);
    const int64_t expired = std::clamp<int64_t>(oldest - series.first(), 0, gpu.size());
    const int64_t from = std::max(oldest, period.number_at(account.settled_at()));
    series.set_first(expired == gpu.size() ? from : std::min(from, series.first() + expired));
    for (auto* amounts : {&gpu, &cpu}) {
        if (expired > 0) amounts->erase(amounts->begin(), amounts->begin() + expired);
        amounts->Resize(static_cast<int>(last - series.first() + 1), 0);
    }
    for (int64_t number = from; number <= last; ++number) {
        const int64_t seconds = std::min(now, period.start_of(number + 1)) -
                                std::max(account.settled_at(), period.start_of(number));
        const auto at = static_cast<int>(number - series.first());
        accrue(gpu[at], account.milligpus(), seconds);
        accrue(cpu[at], account.millicores(), seconds);
    }
}

}  // namespace

int64_t UsagePeriod::number_at(int64_t time) const {
    if (seconds > 0) return time / seconds;
    const auto date = to_civil(time);
    return (date.year - kEpochYear) * kMonthsPerYear + date.month - 1;
}

int64_t UsagePeriod::start_of(int64_t number) const {
    if (number <= 0) return 0;
    if (seconds > 0) return number * seconds;
    return to_unix_seconds({.year = static_cast<int>(kEpochYear + number / kMonthsPerYear),
                            .month = static_cast<int>(number % kMonthsPerYear + 1)})
        .value_or(0);
}

void settle_account(cmd::UsageAccount& account, int64_t now) {
    if (now <= account.settled_at()) return;
    if (account.millicores() > 0) {
        extend_series(*account.mutable_hours(), kUsageHours, account, now);
        extend_series(*account.mutable_days(), kUsageDays, account, now);
        extend_series(*account.mutable_months(), kUsageMonths, account, now);
    }
    account.set_settled_at(now);
}

}  // namespace drover::server
