// SPDX-License-Identifier: Apache-2.0
#include "template/go_time.h"

#include <fmt/format.h>

#include "base/clock.h"
#include "base/strings.h"
#include "template/function.h"

namespace drover::templates {
namespace {

constexpr std::string_view kMonths[] = {"January",   "February", "March",    "April",
                                        "May",       "June",     "July",     "August",
                                        "September", "October",  "November", "December"};
constexpr std::string_view kDays[] = {"Sunday",   "Monday", "Tuesday", "Wednesday",
                                      "Thursday", "Friday", "Saturday"};

// clang-format off
enum class Unit {
    None,
    LongMonth, Month, NumberMonth, ZeroMonth, LongDay, Day,
    NumberDate, BlankDate, ZeroDate, BlankYearDay, ZeroYearDay,
    Hour24, Hour12, ZeroHour12, Minute, ZeroMinute, Second, ZeroSecond, Year, ShortYear,
    Upper, Lower,  // AM or PM, in uppercase or lowercase
    Zone, Offset, OffsetColon, OffsetHour, IsoOffset, IsoOffsetColon, IsoOffsetHour,
    Fraction,       // fractional seconds with a fixed number of digits (".000" in a layout)
    ShortFraction,  // fractional seconds without trailing zeros (".999" in a layout)
};
// clang-format on

struct LayoutWord {
    std::string_view text;
    Unit unit;
};
// The first matching entry is used, so an entry such as "January" must precede its prefix "Jan".
constexpr LayoutWord kLayoutWords[] = {
    {"January", Unit::LongMonth}, {"Jan", Unit::Month},        {"Monday", Unit::LongDay},
    {"Mon", Unit::Day},           {"MST", Unit::Zone},         {"01", Unit::ZeroMonth},
    {"002", Unit::ZeroYearDay},   {"02", Unit::ZeroDate},      {"03", Unit::ZeroHour12},
    {"04", Unit::ZeroMinute},     {"05", Unit::ZeroSecond},    {"06", Unit::ShortYear},
    {"2006", Unit::Year},         {"15", Unit::Hour24},        {"1", Unit::NumberMonth},
    {"2", Unit::NumberDate},      {"__2", Unit::BlankYearDay}, {"_2", Unit::BlankDate},
    {"3", Unit::Hour12},          {"4", Unit::Minute},         {"5", Unit::Second},
    {"PM", Unit::Upper},          {"pm", Unit::Lower},         {"-07:00", Unit::OffsetColon},
    {"-0700", Unit::Offset},      {"-07", Unit::OffsetHour},   {"Z07:00", Unit::IsoOffsetColon},
    {"Z0700", Unit::IsoOffset},   {"Z07", Unit::IsoOffsetHour}};

struct LayoutPiece {
    Unit unit = Unit::None;
    std::string_view text;  // as written in the layout
};

// Returns the next layout element, or one literal character.
LayoutPiece next_piece(std::string_view layout, size_t at) {
    const auto rest = layout.substr(at);
    if ((rest[0] == '.' || rest[0] == ',') && rest.size() > 1 && (rest[1] == '0' || rest[1] == '9')) {
        const auto end = std::min(rest.find_first_not_of(rest[1], 1), rest.size());
        const bool digit_follows = end < rest.size() && rest[end] >= '0' && rest[end] <= '9';
        if (!digit_follows)
            return {rest[1] == '0' ? Unit::Fraction : Unit::ShortFraction, rest.substr(0, end)};
    }
    for (const auto& word : kLayoutWords) {
        if (!starts_with(rest, word.text)) continue;
        const bool longer = word.unit == Unit::Month && rest.size() > 3 && rest[3] >= 'a' && rest[3] <= 'z';
        if (longer) continue;  // "Janus" is not a month
        const bool year_after_blank = word.unit == Unit::BlankDate && starts_with(rest, "_2006");
        if (year_after_blank) break;
        return {word.unit, word.text};
    }
    return {Unit::None, rest.substr(0, 1)};
}

struct Moment : CivilTime {
    int64_t ns = 0;
};

Moment moment_of(int64_t unix_ns) {
    const int64_t borrow = unix_ns % kSecond < 0 ? 1 : 0;
    return {to_civil(unix_ns / kSecond - borrow), unix_ns % kSecond + borrow * kSecond};
}

std::string fraction(int64_t ns, const LayoutPiece& piece) {
    auto digits = fmt::format("{:09}", ns).substr(0, piece.text.size() - 1);
    if (piece.unit == Unit::ShortFraction) digits.erase(digits.find_last_not_of('0') + 1);
    return digits.empty() ? "" : piece.text[0] + digits;
}

std::string formatted(const LayoutPiece& piece, const Moment& m) {
    const int hour12 = m.hour % 12 == 0 ? 12 : m.hour % 12;
    switch (piece.unit) {
        case Unit::LongMonth:
            return std::string(kMonths[m.month - 1]);
        case Unit::Month:
            return std::string(kMonths[m.month - 1].substr(0, 3));
        case Unit::NumberMonth:
            return std::to_string(m.month);
        case Unit::ZeroMonth:
            return fmt::format("{:02}", m.month);
        case Unit::LongDay:
            return std::string(kDays[m.weekday]);
        case Unit::Day:
            return std::string(kDays[m.weekday].substr(0, 3));
        case Unit::NumberDate:
            return std::to_string(m.day);
        case Unit::BlankDate:
            return fmt::format("{:2}", m.day);
        case Unit::ZeroDate:
            return fmt::format("{:02}", m.day);
        case Unit::BlankYearDay:
            return fmt::format("{:3}", m.year_day);
        case Unit::ZeroYearDay:
            return fmt::format("{:03}", m.year_day);
        case Unit::Hour24:
            return fmt::format("{:02}", m.hour);
        case Unit::Hour12:
            return std::to_string(hour12);
        case Unit::ZeroHour12:
            return fmt::format("{:02}", hour12);
        case Unit::Minute:
            return std::to_string(m.minute);
        case Unit::ZeroMinute:
            return fmt::format("{:02}", m.minute);
        case Unit::Second:
            return std::to_string(m.second);
        case Unit::ZeroSecond:
            return fmt::format("{:02}", m.second);
        case Unit::Year:
            return fmt::format("{:04}", m.year);
        case Unit::ShortYear:
            return fmt::format("{:02}", m.year % 100);
        case Unit::Upper:
            return m.hour >= 12 ? "PM" : "AM";
        case Unit::Lower:
            return m.hour >= 12 ? "pm" : "am";
        case Unit::Zone:
            return "UTC";
        case Unit::Offset:
            return "+0000";
        case Unit::OffsetColon:
            return "+00:00";
        case Unit::OffsetHour:
            return "+00";
        case Unit::IsoOffset:
        case Unit::IsoOffsetColon:
        case Unit::IsoOffsetHour:
            return "Z";
        case Unit::Fraction:
        case Unit::ShortFraction:
            return fraction(m.ns, piece);
        case Unit::None:
            break;
    }
    return std::string(piece.text);
}

// ---- parsing

class TimeReader {
 public:
    explicit TimeReader(std::string_view text) : text_(text) {}

    std::optional<int64_t> read(std::string_view layout) {
        for (size_t at = 0; at < layout.size();) {
            const auto piece = next_piece(layout, at);
            if (!unit(piece)) return std::nullopt;
            at += piece.text.size();
        }
        if (afternoon_ && m_.hour < 12) m_.hour += 12;
        if (morning_ && m_.hour == 12) m_.hour = 0;
        const auto seconds = to_unix_seconds(m_);
        // Reject times that could overflow int64 nanoseconds once the UTC offset is applied.
        constexpr int64_t kSecondsMax = int64_t{106'001} * 86400;
        if (!text_.empty() || !seconds || std::abs(*seconds) >= kSecondsMax) return std::nullopt;
        return (*seconds - offset_) * kSecond + m_.ns;
    }

 private:
    bool number(int& out, size_t digits_min, size_t digits_max) {
        size_t count = 0;
        out = 0;
        for (; count < digits_max && count < text_.size() && text_[count] >= '0' && text_[count] <= '9';
             ++count)
            out = out * 10 + (text_[count] - '0');
        text_.remove_prefix(count);
        return count >= digits_min;
    }

    template <size_t kCount>
    bool name(int& out, const std::string_view (&names)[kCount], bool whole, int first) {
        for (size_t i = 0; i < kCount; ++i) {
            const auto word = whole ? names[i] : names[i].substr(0, 3);
            if (to_lower(text_.substr(0, word.size())) != to_lower(word)) continue;
            text_.remove_prefix(word.size());
            out = static_cast<int>(i) + first;
            return true;
        }
        return false;
    }

    bool zone(Unit unit) {
        const bool iso =
            unit == Unit::IsoOffset || unit == Unit::IsoOffsetColon || unit == Unit::IsoOffsetHour;
        if (iso && starts_with(text_, "Z")) return text_.remove_prefix(1), true;
        if (text_.empty() || (text_[0] != '+' && text_[0] != '-')) return false;
        const int sign = text_[0] == '-' ? -1 : 1;
        text_.remove_prefix(1);
        int hours = 0, minutes = 0;
        if (!number(hours, 2, 2)) return false;
        if (unit == Unit::OffsetColon || unit == Unit::IsoOffsetColon) {
            if (!starts_with(text_, ":")) return false;
            text_.remove_prefix(1);
        }
        const bool hour_only = unit == Unit::OffsetHour || unit == Unit::IsoOffsetHour;
        if (!hour_only && !number(minutes, 2, 2)) return false;
        offset_ = sign * (hours * 3600 + minutes * 60);
        return true;
    }

    void fraction() {
        text_.remove_prefix(1);
        int64_t scale = kSecond / 10;
        for (; !text_.empty() && text_[0] >= '0' && text_[0] <= '9'; text_.remove_prefix(1), scale /= 10)
            m_.ns += (text_[0] - '0') * scale;
    }
    bool at_fraction() const {
        return text_.size() > 1 && (text_[0] == '.' || text_[0] == ',') && text_[1] >= '0' && text_[1] <= '9';
    }

    bool unit(const LayoutPiece& piece) {
        int ignored = 0;
        switch (piece.unit) {
            case Unit::LongMonth:
            case Unit::Month:
                return name(m_.month, kMonths, piece.unit == Unit::LongMonth, 1);
            case Unit::LongDay:
            case Unit::Day:
                return name(ignored, kDays, piece.unit == Unit::LongDay, 0);
            case Unit::NumberMonth:
            case Unit::ZeroMonth:
                return number(m_.month, piece.unit == Unit::ZeroMonth ? 2 : 1, 2);
            case Unit::BlankDate:
                if (starts_with(text_, " ")) text_.remove_prefix(1);
                [[fallthrough]];
            case Unit::NumberDate:
            case Unit::ZeroDate:
                return number(m_.day, piece.unit == Unit::ZeroDate ? 2 : 1, 2);
            case Unit::BlankYearDay:
            case Unit::ZeroYearDay:
                return number(ignored, 3, 3);
            case Unit::Hour24:
            case Unit::Hour12:
            case Unit::ZeroHour12:
                return number(m_.hour, piece.unit == Unit::Hour12 ? 1 : 2, 2);
            case Unit::Minute:
            case Unit::ZeroMinute:
                return number(m_.minute, piece.unit == Unit::Minute ? 1 : 2, 2);
            case Unit::Second:
            case Unit::ZeroSecond:
                if (!number(m_.second, piece.unit == Unit::Second ? 1 : 2, 2)) return false;
                // Accept fractional seconds even if the layout does not have them.
                if (at_fraction()) fraction();
                return true;
            case Unit::Year:
                return number(m_.year, 4, 4);
            case Unit::ShortYear:
                if (!number(m_.year, 2, 2)) return false;
                m_.year += m_.year >= 69 ? 1900 : 2000;
                return true;
            case Unit::Upper:
            case Unit::Lower:
                afternoon_ = starts_with(text_, piece.unit == Unit::Upper ? "PM" : "pm");
                morning_ = starts_with(text_, piece.unit == Unit::Upper ? "AM" : "am");
                text_.remove_prefix(std::min<size_t>(2, text_.size()));
                return afternoon_ || morning_;
            case Unit::Zone: {
                const auto end =
                    std::min(text_.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ"), text_.size());
                text_.remove_prefix(end);
                return end >= 3;
            }
            case Unit::Fraction:
            case Unit::ShortFraction:
                if (at_fraction()) fraction();
                return true;
            case Unit::None:
                if (!starts_with(text_, piece.text)) return false;
                text_.remove_prefix(piece.text.size());
                return true;
            default:
                return zone(piece.unit);
        }
    }

    std::string_view text_;
    Moment m_{{.year = 0}};
    bool afternoon_ = false, morning_ = false;
    int offset_ = 0;
};

constexpr std::string_view kGoPrints = "2006-01-02 15:04:05.999999999 -0700 MST";

constexpr std::string_view kRfc3339 = "2006-01-02T15:04:05Z07:00";
// Go's zero time, which marks an unset field. It does not fit into int64 nanoseconds.
constexpr std::string_view kZeroTimestamp = "0001-01-01T00:00:00Z";

bool is_zero_time(const Value& value) {
    return value.is(kTimestamp) && value.text() == kZeroTimestamp;
}

int64_t sort_key(const Value& time) {
    return is_zero_time(time) ? INT64_MIN : time_of(time);
}

Value unix_seconds(Call& c) {
    if (is_zero_time(c[0])) return kZeroTimeSeconds;
    const int64_t ns = time_of(c[0]);
    return ns / kSecond - (ns % kSecond < 0 ? 1 : 0);
}

constexpr Function kElapsedMethods[] = {
    {"Seconds", "", [](Call& c) -> Value { return static_cast<double>(c.integer(0)) / kSecond; }},
    {"Milliseconds", "", [](Call& c) -> Value { return c.integer(0) / kMillisecond; }},
};
constexpr Type kElapsed{
    .kind = Kind::Int, .name = "time.Duration", .methods = kElapsedMethods, .text = [](const Value& value) {
        return format_duration(value.integer());
    }};

// Saturates on overflow, as in Go.
Value time_difference(Call& c) {
    const int64_t end = sort_key(c[0]), begin = sort_key(c[1]);
    int64_t ns = 0;
    if (__builtin_sub_overflow(end, begin, &ns)) ns = end < begin ? INT64_MIN : INT64_MAX;
    return {ns, kElapsed};
}

constexpr Function kTimeMethods[] = {
    {"IsZero", "", [](Call& c) -> Value { return is_zero_time(c[0]); }},
    {"Before", "v", [](Call& c) -> Value { return sort_key(c[0]) < sort_key(c[1]); }},
    {"After", "v", [](Call& c) -> Value { return sort_key(c[0]) > sort_key(c[1]); }},
    {"Equal", "v", [](Call& c) -> Value { return sort_key(c[0]) == sort_key(c[1]); }},
    {"Sub", "v", time_difference},
    {"Unix", "", unix_seconds},
    {"UnixNano", "", [](Call& c) -> Value { return time_of(c[0]); }},
    {"UnixMilli", "", [](Call& c) -> Value { return time_of(c[0]) / kMillisecond; }},
    {"Format", "s", [](Call& c) -> Value { return format_time(time_of(c[0]), c.text(1)); }},
    {"String", "", [](Call& c) -> Value { return format_time(time_of(c[0]), kGoPrints); }},
    {"UTC", "", [](Call& c) -> Value { return c[0]; }},
    {"Local", "", [](Call& c) -> Value { return c[0]; }},
    {"Year", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).year; }},
    {"Month", "", [](Call& c) -> Value { return kMonths[moment_of(time_of(c[0])).month - 1]; }},
    {"Day", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).day; }},
    {"YearDay", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).year_day; }},
    {"Weekday", "", [](Call& c) -> Value { return kDays[moment_of(time_of(c[0])).weekday]; }},
    {"Hour", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).hour; }},
    {"Minute", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).minute; }},
    {"Second", "", [](Call& c) -> Value { return moment_of(time_of(c[0])).second; }},
};

}  // namespace

const Type kTime{
    .kind = Kind::Int, .name = "time.Time", .methods = kTimeMethods, .text = [](const Value& value) {
        return format_time(value.integer(), kGoPrints);
    }};

const Type kTimestamp{.kind = Kind::Text, .name = "string", .methods = kTimeMethods, .plain = &kText};

Value timestamp_or_text(const std::string& text) {
    return {text, text == kZeroTimestamp || parse_time(text, kRfc3339) ? kTimestamp : kText};
}

int64_t time_of(const Value& value) {
    if (value.is(kTime)) return value.integer();
    if (is_zero_time(value)) throw Failure{"the time is not set; test it with IsZero"};
    if (const auto ns = value.is(kTimestamp) ? parse_time(value.text(), kRfc3339) : std::nullopt) return *ns;
    throw Failure{fmt::format("wrong type for value; expected time.Time; got {}",
                              value.exists() ? value.type().name : "<nil>")};
}

std::string format_time(int64_t unix_ns, std::string_view layout) {
    const auto moment = moment_of(unix_ns);
    std::string out;
    for (size_t at = 0; at < layout.size();) {
        const auto piece = next_piece(layout, at);
        out += formatted(piece, moment);
        at += piece.text.size();
    }
    return out;
}

std::optional<int64_t> parse_time(std::string_view text, std::string_view layout) {
    return TimeReader(text).read(layout);
}

}  // namespace drover::templates
