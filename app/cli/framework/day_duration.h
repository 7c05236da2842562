// SPDX-License-Identifier: Apache-2.0
// Durations that are long enough to be given in days.
#pragma once
#include "base/clock.h"
#include "base/strings.h"

namespace drover::cli {

// Parses a duration that may begin with days, as in 1d12h. Returns 0 on error.
inline int64_t parse_duration_with_days(const std::string& text) {
    const size_t d = text.find('d');
    if (d == std::string::npos) return parse_duration(text).value_or(0);
    const int64_t day_hours = parse_duration(text.substr(0, d) + "h").value_or(-1);
    const int64_t rest = d + 1 == text.size() ? 0 : parse_duration(text.substr(d + 1)).value_or(-1);
    const bool valid = parse_double(text.substr(0, d)) && day_hours >= 0 && rest >= 0;
    return valid && day_hours <= (INT64_MAX - rest) / 24 ? 24 * day_hours + rest : 0;
}

}  // namespace drover::cli
