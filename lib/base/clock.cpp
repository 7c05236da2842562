// SPDX-License-Identifier: Apache-2.0
#include "base/clock.h"

#include <algorithm>
#include <chrono>
#include <ctime>

namespace drover {

int64_t unix_now() {
    timespec ts{};
    ::clock_gettime(CLOCK_REALTIME, &ts);
    return static_cast<int64_t>(ts.tv_sec) * kSecond + ts.tv_nsec;
}

int64_t thread_cpu_now() {
    timespec now{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return static_cast<int64_t>(now.tv_sec) * kSecond + now.tv_nsec;
}

int64_t mono_now() {
    timespec ts{};
    ::clock_gettime(CLOCK_MONOTONIC, &ts);
    return static_cast<int64_t>(ts.tv_sec) * kSecond + ts.tv_nsec;
}

Result<int64_t> parse_duration(std::string_view text) {
    const std::string_view whole = text;
    auto bad = [&](std::string_view why) {
        return make_error(Code::InvalidArgument,
                          "invalid duration \"{}\": {} (expected for example \"30s\" or \"1h30m\")", whole,
                          why);
    };
    bool negative = false;
    if (!text.empty() && (text[0] == '-' || text[0] == '+')) {
        negative = text[0] == '-';
        text.remove_prefix(1);
    }
    if (text == "0") return 0;
    if (text.empty()) return bad("empty");
    __int128 total = 0;
    while (!text.empty()) {
        __int128 number = 0;
        __int128 fraction = 0;
        __int128 scale = 1;
        size_t digits = 0;
        while (!text.empty() && text[0] >= '0' && text[0] <= '9') {
            number = number * 10 + (text[0] - '0');
            if (number > static_cast<__int128>(INT64_MAX)) return bad("out of range");
            text.remove_prefix(1);
            ++digits;
        }
        if (!text.empty() && text[0] == '.') {
            text.remove_prefix(1);
            while (!text.empty() && text[0] >= '0' && text[0] <= '9') {
                if (scale < 1'000'000'000'000LL) {
                    fraction = fraction * 10 + (text[0] - '0');
                    scale *= 10;
                }
                text.remove_prefix(1);
                ++digits;
            }
        }
        if (digits == 0) return bad("a number is missing");
        size_t unit_len = 0;
        while (unit_len < text.size() && text[unit_len] != '.' &&
               !(text[unit_len] >= '0' && text[unit_len] <= '9'))
            ++unit_len;
        std::string_view unit = text.substr(0, unit_len);
        int64_t factor = 0;
        if (unit == "ns")
            factor = kNanosecond;
        else if (unit == "us" || unit == "\u00b5s" || unit == "\u03bcs")
            factor = kMicrosecond;
        else if (unit == "ms")
            factor = kMillisecond;
        else if (unit == "s")
            factor = kSecond;
        else if (unit == "m")
            factor = kMinute;
        else if (unit == "h")
            factor = kHour;
        else if (unit.empty())
            return bad("missing unit");
        else
            return bad(fmt::format("unknown unit \"{}\"", unit));
        text.remove_prefix(unit_len);
        total += number * factor + fraction * factor / scale;
        if (total > static_cast<__int128>(INT64_MAX)) return bad("out of range");
    }
    return static_cast<int64_t>(negative ? -total : total);
}

std::string format_duration(int64_t ns) {
    if (ns == 0) return "0s";
    std::string sign = ns < 0 ? "-" : "";
    uint64_t u = ns < 0 ? 0 - static_cast<uint64_t>(ns) : static_cast<uint64_t>(ns);
    auto decimal = [](uint64_t value, uint64_t unit, std::string_view suffix) {
        std::string text = fmt::format("{}", value / unit);
        if (uint64_t rest = value % unit) {
            std::string digits = fmt::format("{}", unit + rest).substr(1);
            while (digits.back() == '0') digits.pop_back();
            text += "." + digits;
        }
        return text + std::string(suffix);
    };
    if (u < 1000) return fmt::format("{}{}ns", sign, u);
    if (u < 1000'000) return sign + decimal(u, 1000, "\u00b5s");
    if (u < 1000'000'000) return sign + decimal(u, 1000'000, "ms");
    uint64_t minutes = u / static_cast<uint64_t>(kMinute);
    std::string text = decimal(u % static_cast<uint64_t>(kMinute), 1000'000'000, "s");
    if (minutes >= 60) return fmt::format("{}{}h{}m{}", sign, minutes / 60, minutes % 60, text);
    if (minutes > 0) return fmt::format("{}{}m{}", sign, minutes, text);
    return sign + text;
}

std::string format_rfc3339(int64_t unix_ns) {
    using namespace std::chrono;
    const sys_time<nanoseconds> time{nanoseconds(unix_ns)};
    const auto day = floor<days>(time);
    const year_month_day date{day};
    // Unsigned: the first day begins before the smallest int64.
    constexpr auto kPerDay = static_cast<uint64_t>(24 * kHour);
    auto rest =
        static_cast<uint64_t>(unix_ns) - static_cast<uint64_t>(day.time_since_epoch().count()) * kPerDay;
    constexpr auto kPerSecond = static_cast<uint64_t>(kSecond);
    char text[] = "0000-00-00T00:00:00.000000000";
    const auto digits = [&](size_t end, size_t count, uint64_t value) {
        for (; count > 0; --count, value /= 10) text[--end] = static_cast<char>('0' + value % 10);
    };
    digits(4, 4, static_cast<uint64_t>(static_cast<int>(date.year())));  // an int64 ends in 2262
    digits(7, 2, static_cast<unsigned>(date.month()));
    digits(10, 2, static_cast<unsigned>(date.day()));
    digits(29, 9, rest % kPerSecond);
    rest /= kPerSecond;
    digits(13, 2, rest / 3600);
    digits(16, 2, rest / 60 % 60);
    digits(19, 2, rest % 60);
    size_t length = 29;
    while (text[length - 1] == '0' && length > 20) --length;
    if (length == 20) length = 19;  // no fraction
    text[length] = 'Z';
    return {text, length + 1};
}

Result<int64_t> parse_rfc3339(std::string_view text) {
    auto bad = [&] {
        return make_error(Code::InvalidArgument, "invalid time \"{}\": expected RFC 3339", text);
    };
    std::string copy(text);
    std::tm tm{};
    int consumed = 0;
    if (std::sscanf(copy.c_str(), "%4d-%2d-%2d%*1[Tt]%2d:%2d:%2d%n", &tm.tm_year, &tm.tm_mon, &tm.tm_mday,
                    &tm.tm_hour, &tm.tm_min, &tm.tm_sec, &consumed) != 6 ||
        consumed < 19)
        return bad();
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    int64_t nanos = 0;
    size_t at = static_cast<size_t>(consumed);
    if (at < copy.size() && copy[at] == '.') {
        ++at;
        int64_t scale = kSecond;
        size_t start = at;
        while (at < copy.size() && copy[at] >= '0' && copy[at] <= '9') {
            if (scale > 1) {
                scale /= 10;
                nanos += (copy[at] - '0') * scale;
            }
            ++at;
        }
        if (at == start) return bad();
    }
    int64_t offset = 0;
    std::string_view zone = std::string_view(copy).substr(at);
    if (zone != "Z" && zone != "z") {
        int h = 0, m = 0;
        if (zone.size() != 6 || (zone[0] != '+' && zone[0] != '-') ||
            std::sscanf(std::string(zone.substr(1)).c_str(), "%2d:%2d", &h, &m) != 2)
            return bad();
        offset = (h * 60 + m) * 60;
        if (zone[0] == '-') offset = -offset;
    }
    // Nanoseconds span the years 1677 to 2262. Go's zero time and "never expires" dates saturate.
    constexpr int64_t kSecondsLimit = INT64_MAX / kSecond - 1;
    return std::clamp<int64_t>(::timegm(&tm) - offset, -kSecondsLimit, kSecondsLimit) * kSecond + nanos;
}

CivilTime to_civil(int64_t unix_seconds) {
    const std::time_t seconds = unix_seconds;
    std::tm tm{};
    ::gmtime_r(&seconds, &tm);
    return {tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour,
            tm.tm_min,         tm.tm_sec,     tm.tm_wday, tm.tm_yday + 1};
}

std::optional<int64_t> to_unix_seconds(const CivilTime& time) {
    using namespace std::chrono;
    const auto within = [](int value, int max) { return value >= 0 && value <= max; };
    const year_month_day date = year(time.year) / time.month / time.day;
    // The chrono types truncate their arguments, so ok() alone would accept month 257.
    if (!date.ok() || !within(time.year, 9999) || !within(time.month, 12) || !within(time.day, 31) ||
        !within(time.hour, 23) || !within(time.minute, 59) || !within(time.second, 59))
        return std::nullopt;
    return sys_seconds(sys_days(date)).time_since_epoch().count() + time.hour * 3600 + time.minute * 60 +
           time.second;
}

std::string format_utc(int64_t unix_ns, const char* format) {
    const std::time_t seconds = unix_ns / kSecond - (unix_ns % kSecond < 0 ? 1 : 0);
    std::tm tm{};
    ::gmtime_r(&seconds, &tm);
    char text[128];
    return {text, std::strftime(text, sizeof text, format, &tm)};
}

std::string format_local_rfc3339(int64_t unix_ns) {
    const std::time_t seconds = unix_ns / kSecond;
    std::tm tm{};
    ::localtime_r(&seconds, &tm);
    char text[64];
    std::string out(text, std::strftime(text, sizeof text, "%FT%T%z", &tm));  // ends in "+0100"
    return tm.tm_gmtoff == 0 ? out.replace(out.size() - 5, 5, "Z") : out.insert(out.size() - 2, ":");
}

}  // namespace drover
