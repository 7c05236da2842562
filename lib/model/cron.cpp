// SPDX-License-Identifier: Apache-2.0
#include "model/cron.h"

#include <vector>

#include "base/strings.h"

namespace drover::model {

struct Cron::Values {
    std::string_view name;
    int64_t min, max;
    std::vector<std::string_view> names;  // month or weekday names, which may be shortened to three letters

    std::optional<int64_t> value(std::string_view text) const {
        for (size_t i = 0; i < names.size(); ++i)
            if (text == names[i] || text == names[i].substr(0, 3)) return min + static_cast<int64_t>(i);
        const auto number = parse_uint(text);
        if (!number || *number > static_cast<uint64_t>(max) || static_cast<int64_t>(*number) < min)
            return std::nullopt;
        return static_cast<int64_t>(*number);
    }
};

const std::array<Cron::Values, Cron::kFields>& Cron::known() {
    static const std::array<Values, kFields> all{{
        {"second", 0, 59, {}},
        {"minute", 0, 59, {}},
        {"hour", 0, 23, {}},
        {"day of month", 1, 31, {}},
        {"month",
         1,
         12,
         {"january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
          "november", "december"}},
        {"day of week", 0, 7, {"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}},
        {"year", 1970, 2099, {}},
    }};
    return all;
}

bool Cron::has(Field field, int64_t value) const {
    return values_[field][static_cast<size_t>(value - known()[field].min)];
}

Result<Cron> Cron::parse(std::string_view text) {
    constexpr std::pair<std::string_view, std::string_view> kNamed[] = {
        {"@hourly", "0 * * * *"},  {"@daily", "0 0 * * *"},    {"@weekly", "0 0 * * 0"},
        {"@monthly", "0 0 1 * *"}, {"@annually", "0 0 1 1 *"}, {"@yearly", "0 0 1 1 *"}};
    for (const auto& [name, meaning] : kNamed)
        if (trim(text) == name) return parse(meaning);
    std::vector<std::string> parts;
    for (auto& part : split(replace_all(to_lower(text), "\t", " "), ' '))
        if (!part.empty()) parts.push_back(std::move(part));
    if (parts.size() < 5 || parts.size() > kFields)
        return make_error(Code::InvalidArgument,
                          "expected 5 to 7 fields or @hourly, @daily, @weekly, @monthly, @yearly");
    if (parts.size() < kFields) parts.insert(parts.begin(), "0");
    if (parts.size() < kFields) parts.emplace_back("*");
    Cron out;
    for (size_t field = 0; field < kFields; ++field)
        for (const auto& part : split(parts[field], ','))
            DROVER_CHECK(out.read(static_cast<Field>(field), part));
    if (out.values_[Weekday][7]) out.values_[Weekday].set(0);
    if (!out.first_from(absl::CivilSecond(known()[Year].min)))
        return make_error(Code::InvalidArgument,
                          "the date does not exist in any year, so the job would never run");
    return out;
}

// Parses *, 5 or 5-20, each with an optional step as in */2.
Status Cron::read(Field field, std::string_view part) {
    if (read_special(field, part)) return {};
    const auto& known = Cron::known()[field];
    const auto wrong = [&] {
        return make_error(Code::InvalidArgument, "\"{}\" is not a valid {}, expected {} to {}", part,
                          known.name, known.min, known.max);
    };
    std::string_view range = part;
    int64_t step = 1;
    const size_t slash = part.find('/');
    if (slash != std::string_view::npos) {
        const auto number = parse_uint(part.substr(slash + 1));
        if (!number || *number < 1 || *number > static_cast<uint64_t>(known.max)) return wrong();
        step = static_cast<int64_t>(*number);
        range = part.substr(0, slash);
    }
    int64_t first = known.min, last = known.max;
    if (range == "*" || range == "?") {
        any_[field] = true;
    } else {
        const size_t dash = range.find('-');
        const auto from = known.value(range.substr(0, dash));
        const auto to = dash == std::string_view::npos ? from : known.value(range.substr(dash + 1));
        if (!from || !to) return wrong();
        first = *from;
        if (dash != std::string_view::npos || slash == std::string_view::npos) last = *to;
        // Sunday counts as 7 at the end of a range, as in fri-sun.
        if (field == Weekday && last == 0 && first > 0) last = 7;
        if (last < first)
            return make_error(Code::InvalidArgument,
                              "\"{}\" ends before it begins: use two ranges, separated by a comma", part);
    }
    for (int64_t value = first; value <= last; value += step)
        values_[field].set(static_cast<size_t>(value - known.min));
    return {};
}

// Parses L, LW and 15W in the day-of-month field, and 5L and 5#3 in the day-of-week field.
bool Cron::read_special(Field field, std::string_view part) {
    if (part.empty()) return false;
    const auto& known = Cron::known()[field];
    const auto head = part.substr(0, part.size() - 1);
    if (field == Day) {
        if (part == "l") return last_day_ = true;
        if (part == "lw") return last_workday_ = true;
        const auto day = part.back() == 'w' ? known.value(head) : std::nullopt;
        if (day) near_.set(static_cast<size_t>(*day));
        return day.has_value();
    }
    if (field != Weekday) return false;
    if (part.back() == 'l') {
        const auto day = known.value(head);
        if (day) last_weekday_.set(static_cast<size_t>(*day % 7));
        return day.has_value();
    }
    const size_t hash = part.find('#');
    if (hash == std::string_view::npos || hash + 2 != part.size()) return false;
    const auto day = known.value(part.substr(0, hash));
    if (!day || part.back() < '1' || part.back() > '5') return false;
    nth_weekday_[static_cast<size_t>(part.back() - '1')].set(static_cast<size_t>(*day % 7));
    return true;
}

namespace {

int days_of_month(absl::CivilDay day) {
    return (absl::CivilDay(absl::CivilMonth(day) + 1) - 1).day();
}

// Returns the nearest day from Monday to Friday within the same month.
absl::CivilDay workday_near(absl::CivilDay day) {
    const auto weekday = absl::GetWeekday(day);
    if (weekday == absl::Weekday::saturday) return day.day() > 1 ? day - 1 : day + 2;
    if (weekday == absl::Weekday::sunday) return day.day() < days_of_month(day) ? day + 1 : day - 2;
    return day;
}

}  // namespace

bool Cron::is_day(absl::CivilDay day) const {
    const int days = days_of_month(day);
    if (has(Day, day.day()) || (last_day_ && day.day() == days)) return true;
    const absl::CivilDay before_first = absl::CivilDay(absl::CivilMonth(day)) - 1;
    if (last_workday_ && day == workday_near(before_first + days)) return true;
    for (int near = 1; near_.any() && near <= days; ++near)
        if (near_[static_cast<size_t>(near)] && day == workday_near(before_first + near)) return true;
    return false;
}

bool Cron::is_weekday(absl::CivilDay day) const {
    // Cron numbers weekdays from Sunday, but absl numbers them from Monday.
    const auto weekday = (static_cast<size_t>(absl::GetWeekday(day)) + 1) % 7;
    return values_[Weekday][weekday] || (last_weekday_[weekday] && day.day() + 7 > days_of_month(day)) ||
           nth_weekday_[static_cast<size_t>(day.day() - 1) / 7][weekday];
}

// As in standard cron, if both day of month and day of week are restricted, either may match.
bool Cron::matches_date(absl::CivilDay day) const {
    if (any_[Day] || any_[Weekday]) return is_day(day) && is_weekday(day);
    return is_day(day) || is_weekday(day);
}

std::optional<int> Cron::first_in_day(int hour, int minute, int second) const {
    for (; hour < 24; ++hour, minute = second = 0)
        for (; has(Hour, hour) && minute < 60; ++minute, second = 0)
            for (; has(Minute, minute) && second < 60; ++second)
                if (has(Second, second)) return (hour * 60 + minute) * 60 + second;
    return std::nullopt;
}

std::optional<absl::CivilSecond> Cron::first_from(absl::CivilSecond from) const {
    absl::CivilDay day(from);
    auto time = first_in_day(from.hour(), from.minute(), from.second());
    const auto earliest = first_in_day(0, 0, 0);
    while (day.year() <= known()[Year].max) {
        if (day.year() < known()[Year].min || !has(Year, day.year()))
            day = absl::CivilDay(absl::CivilYear(day) + 1);
        else if (!has(Month, day.month()))
            day = absl::CivilDay(absl::CivilMonth(day) + 1);
        else if (time && matches_date(day))
            return absl::CivilSecond(day) + *time;
        else
            ++day;
        time = earliest;
    }
    return std::nullopt;
}

std::optional<int64_t> Cron::next(int64_t after, const absl::TimeZone& zone) const {
    const auto clock = [&](int64_t at) { return zone.At(absl::FromUnixSeconds(at)).cs; };
    if (!any_[Second] && !any_[Minute] && !any_[Hour]) {
        for (auto at = first_from(clock(after) + 1); at; at = first_from(*at + 1)) {
            const auto found = zone.At(*at);
            const bool skipped = found.kind == absl::TimeZone::TimeInfo::SKIPPED;
            const int64_t when = absl::ToUnixSeconds(skipped ? found.trans : found.pre);
            if (when > after) return when;
        }
        return std::nullopt;
    }
    // The UTC offset is constant between two transitions of the time zone (such as daylight saving changes),
    // so search one such interval at a time.
    for (int64_t from = after + 1;;) {
        const auto at = first_from(clock(from));
        if (!at) return std::nullopt;
        const int64_t when = from + (*at - clock(from));
        absl::TimeZone::CivilTransition change;
        if (!zone.NextTransition(absl::FromUnixSeconds(from), &change)) return when;
        const int64_t changed = absl::ToUnixSeconds(zone.At(change.to).trans);
        if (when < changed || changed <= from) return when;
        from = changed;
    }
}

}  // namespace drover::model
