// SPDX-License-Identifier: Apache-2.0
// Wall and monotonic time as int64 nanoseconds, and Go's duration text ("1h30m", "500ms"). Pure rooms take
// times as input and never call unix_now()/mono_now().
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover {

constexpr int64_t kNanosecond = 1;
constexpr int64_t kMicrosecond = 1000;
constexpr int64_t kMillisecond = 1000 * kMicrosecond;
constexpr int64_t kSecond = 1000 * kMillisecond;
constexpr int64_t kMinute = 60 * kSecond;
constexpr int64_t kHour = 60 * kMinute;

int64_t unix_now();  // ns since the epoch
int64_t mono_now();        // ns of CLOCK_MONOTONIC
int64_t thread_cpu_now();  // ns for which this thread has had a processor

// Go's time.ParseDuration: signed decimal numbers with unit ns us µs ms s m h; "0" alone needs no unit.
Result<int64_t> parse_duration(std::string_view text);
// Go's Duration.String(): "1h30m0s", "15s", "1.5s", "500ms", "0s".
std::string format_duration(int64_t ns);

// RFC 3339 with nanoseconds, UTC, trailing zeros of the fraction dropped: "2026-11-21T10:00:00.5Z" (Go's
// encoding/json).
std::string format_rfc3339(int64_t unix_ns);
Result<int64_t> parse_rfc3339(std::string_view text);

// A date and time of day in the Gregorian calendar, without a time zone.
struct CivilTime {
    int year = 1970, month = 1, day = 1, hour = 0, minute = 0, second = 0;
    int weekday = 0, year_day = 0;  // set by to_civil(): Sunday is 0, 1 January is 1
};
// Convert in UTC. They use seconds, because nanoseconds only span the years 1677 to 2262.
CivilTime to_civil(int64_t unix_seconds);
std::optional<int64_t> to_unix_seconds(const CivilTime& time);  // nullopt if a field is out of range

// Formats a time in UTC with a strftime(3) format. The result must be shorter than 128 bytes.
std::string format_utc(int64_t unix_ns, const char* format);
// RFC 3339 in whole seconds, in the local time zone: "2026-11-21T11:00:00+01:00", or with "Z" at offset 0.
std::string format_local_rfc3339(int64_t unix_ns);

}  // namespace drover
