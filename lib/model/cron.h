// SPDX-License-Identifier: Apache-2.0
// Cron: one expression of a periodic job, in the dialect that Nomad's are written in: 5 to 7 fields (a year
// behind the usual five, seconds before them), names of months and days, L, W and #. For next_launch.h,
// task_hours.h and validate.cpp. Pure.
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
    // InvalidArgument: it is none, or there is no such day in any year.
    static Result<Cron> parse(std::string_view text);

    // The first time after `after`, both unix seconds; nullopt: none is left.
    //
    // When clocks are put forward or back, it does what cron's users expect. An expression that says the hour
    // and the minute runs once for each such time: one that is skipped at once when the clocks have changed,
    // one that comes twice the first time. An expression with * there ("every 15 minutes") goes by the time
    // that passes.
    std::optional<int64_t> next(int64_t after, const absl::TimeZone& zone) const;

 private:
    enum Field : size_t { Second, Minute, Hour, Day, Month, Weekday, Year, kFields };
    struct Values;  // what a field may have
    static const std::array<Values, kFields>& known();

    Status read(Field field, std::string_view part);
    bool read_special(Field field, std::string_view part);
    bool has(Field field, int64_t value) const;
    std::optional<absl::CivilSecond> first_from(absl::CivilSecond from) const;
    std::optional<int> first_in_day(int hour, int minute, int second) const;  // seconds after midnight
    bool comes_on(absl::CivilDay day) const;
    bool is_day(absl::CivilDay day) const;
    bool is_weekday(absl::CivilDay day) const;

    std::array<std::bitset<130>, kFields> values_;  // from the least that the field may have
    std::array<bool, kFields> any_{};               // it begins with *
    bool last_day_ = false, last_workday_ = false;  // L, LW
    std::bitset<32> near_;                          // 15W: the working day next to the 15th
    std::bitset<7> last_weekday_;                   // 5L: the last Friday
    std::array<std::bitset<7>, 5> nth_weekday_;     // 5#3: the third Friday
};

}  // namespace drover::model
