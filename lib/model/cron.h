// SPDX-License-Identifier: Apache-2.0
// A cron expression in Nomad's dialect. It has the usual five fields, or six with a year at the end, or seven
// with seconds at the start too. Supports month and day names, L, W and #.
#pragma once
#include <absl/time/time.h>

#include <array>
#include <bitset>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/result.h"

namespace drover::model {

class Cron {
 public:
    // Returns InvalidArgument for a syntax error or a date that never occurs.
    static Result<Cron> parse(std::string_view text);

    // Returns the first match after `after`, in Unix seconds, or nullopt if there is none.
    // Across daylight saving changes, a fixed time of day runs exactly once: a skipped time runs at the
    // transition, and a repeated time at its first occurrence. An expression with * in its time fields
    // ("every 15 minutes") follows elapsed time.
    std::optional<int64_t> next(int64_t after, const absl::TimeZone& zone) const;

 private:
    enum Field : size_t { Second, Minute, Hour, Day, Month, Weekday, Year, kFields };
    struct Values;  // a field's valid range and names
    static const std::array<Values, kFields>& known();

    Status read(Field field, std::string_view part);
    bool read_special(Field field, std::string_view part);
    bool has(Field field, int64_t value) const;
    std::optional<absl::CivilSecond> first_from(absl::CivilSecond from) const;
    std::optional<int> first_in_day(int hour, int minute, int second) const;  // seconds after midnight
    bool matches_date(absl::CivilDay day) const;
    bool is_day(absl::CivilDay day) const;
    bool is_weekday(absl::CivilDay day) const;

    std::array<std::bitset<130>, kFields> values_;  // bit 0 is the field's minimum value
    std::array<bool, kFields> any_{};               // the field starts with * or ?
    bool last_day_ = false, last_workday_ = false;  // L, LW
    std::bitset<32> near_;                          // 15W: the weekday nearest the 15th
    std::bitset<7> last_weekday_;                   // 5L: the last Friday
    std::array<std::bitset<7>, 5> nth_weekday_;     // 5#3: the third Friday
};

}  // namespace drover::model
