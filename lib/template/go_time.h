// SPDX-License-Identifier: Apache-2.0
// Formats and parses times with Go layouts ("2006-01-02 15:04:05"), in UTC.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "template/value.h"

namespace drover::templates {

std::string format_time(int64_t unix_ns, std::string_view layout);
// Parses a time into Unix nanoseconds, or returns nullopt if the text does not match the layout. A numeric
// UTC offset in the text is applied, but a zone name is ignored.
std::optional<int64_t> parse_time(std::string_view text, std::string_view layout);

// Go's time.Time and its methods, stored as Unix nanoseconds.
extern const Type kTime;

// Go's zero time, in Unix seconds.
constexpr int64_t kZeroTimeSeconds = -62'135'596'800;

// An RFC 3339 string that also has the methods of time.Time.
extern const Type kTimestamp;
// Returns a kTimestamp if the text is an RFC 3339 time, and a string otherwise.
Value timestamp_or_text(const std::string& text);
// Returns the Unix nanoseconds of a kTime or kTimestamp. Throws Failure for other values.
int64_t time_of(const Value& value);

}  // namespace drover::templates
