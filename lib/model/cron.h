// SPDX-License-Identifier: Apache-2.0
// A cron expression in Nomad's dialect. It has the usual five fields. A six-field expression adds the year at
// the end, and a seven-field one also adds seconds at the start. Month and day names and the special
// characters L, W and # are supported.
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

    // Returns the first matching time later than `after`, in Unix seconds, or nullopt if there is none.
    //
    // A fixed time of day matches exactly once on the day of a daylight saving change. If the clock skips
    // that time, it matches at the moment of the change. If the clock repeats it, only the first occurrence
    // matches. An expression with * in its time fields, such as "every 15 minutes", keeps its interval in
    // real time.
    std::optional<int64_t> next(int64_t after, const absl::TimeZone& zone) const;

 private:
    enum Field : size_t { Second, Minute, Hour, Day, Month, Weekday, Year, kFields };
    struct Values;  // a field's valid range and names
    static const std::array<Values, kFields>& known();

    Status read(Field field, std::string_view part);
    bool read_special(Field field, std::string_view part);
    bool has(Field field, int64_t value) const;
    std::optional<absl::CivilSecond> first_from(absl::CivilSecond from) const;
    // Returns the first matching time of day from the given time on, in seconds after midnight.
    std::optional<int> first_in_day(int hour, int minute, int second) const;
    bool matches_date(absl::CivilDay day) const;
    bool is_day(absl::CivilDay day) const;
    bool is_weekday(absl::CivilDay day) const;

    // For each cron field, the set of values that match. Bit 0 stands for the field's minimum value.
    std::array<std::bitset<130>, kFields> values_;
    std::array<bool, kFields> any_{};  // For each cron field, true if it starts with * or ?.
    // True if the day-of-month field has L (the month's last day) or LW (its last weekday), respectively.
    bool last_day_ = false, last_workday_ = false;
    // Days of the month with the suffix W. "15W" means the weekday nearest to the 15th.
    std::bitset<32> near_;
    // Days of the week with the suffix L. "5L" means the month's last Friday.
    std::bitset<7> last_weekday_;
    // Days of the week with the suffix #N, indexed by N - 1. "5#3" means the month's third Friday.
    std::array<std::bitset<7>, 5> nth_weekday_;
};

}  // namespace drover::model
