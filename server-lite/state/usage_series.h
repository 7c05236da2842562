// SPDX-License-Identifier: Apache-2.0
// The hourly, daily and monthly series of a usage account. Times are Unix seconds, and periods are in UTC.
// Pure.
#pragma once
#include <array>
#include <cstdint>
#include <string_view>

#include "proto/raft/accounting.pb.h"

namespace drover::server {

struct UsagePeriod {
    std::string_view name;
    int64_t seconds;   // 0 for calendar months
    int64_t retained;  // the number of periods that an account keeps, including the current one
    const cmd::UsageSeries& (cmd::UsageAccount::*series)() const;

    int64_t number_at(int64_t time) const;
    int64_t start_of(int64_t number) const;
    // Returns the number of the oldest period that is retained at `time`.
    int64_t oldest_at(int64_t time) const { return number_at(time) - retained + 1; }
};

inline constexpr UsagePeriod kUsageHours{"hour", 3600, 192, &cmd::UsageAccount::hours};
inline constexpr UsagePeriod kUsageDays{"day", 86'400, 400, &cmd::UsageAccount::days};
inline constexpr UsagePeriod kUsageMonths{"month", 0, 60, &cmd::UsageAccount::months};
inline constexpr std::array kUsagePeriods = {&kUsageHours, &kUsageDays, &kUsageMonths};

// Adds the usage since the last settlement to the series, and drops expired periods. Does nothing if the
// clock has gone back, so no time is charged twice.
void settle_account(cmd::UsageAccount& account, int64_t now);

// Like settle_account(), but if the last settlement is long ago, records what rewind_account() needs.
void settle_reversibly(cmd::UsageAccount& account, int64_t now);

// Returns true if the account was settled by a clock that was far ahead of `now`. After a smaller error, the
// account just waits for the time to catch up.
bool is_far_ahead(const cmd::UsageAccount& account, int64_t now);

// Moves an account back to `now`, if it is ahead. Refunds the time that never passed, and restores the
// periods that it expired. Usage from while the clock was wrong goes into the current period.
void rewind_account(cmd::UsageAccount& account, int64_t now);

}  // namespace drover::server
