// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/columns.h"

#include <re2/re2.h>

#include <ctime>
#include <map>

#include "base/clock.h"
#include "base/strings.h"

namespace drover::cli::slurm {

std::string Column::cell(std::string_view value, bool cuts) const {
    if (width == 0) return std::string(value) + suffix;
    const size_t shown = cuts ? width : value.size();
    if (std::ranges::all_of(value,
                            [](char c) { return c >= ' ' && c <= '~'; })) {  // one column for each byte
        std::string text(value.substr(0, shown));
        text.insert(right ? 0 : text.size(), width - std::min(width, text.size()), ' ');
        return text += suffix;
    }
    return right ? fmt::format("{:>{}.{}}{}", value, width, shown, suffix)
                 : fmt::format("{:<{}.{}}{}", value, width, shown, suffix);
}

Result<std::vector<Column>> parse_columns(std::string_view format) {
    static const RE2 kColumn(R"(%([.-]?)(\d{0,4})([a-zA-Z%])([^%]*))");
    std::vector<Column> columns = {{"", 0, false, std::string(format.substr(0, format.find('%')))}};
    re2::StringPiece rest(format.data(), format.size());
    for (rest.remove_prefix(columns[0].suffix.size()); !rest.empty();) {
        std::string side, width, field, suffix;
        if (!RE2::Consume(&rest, kColumn, &side, &width, &field, &suffix))
            return make_error(Code::InvalidArgument,
                              "invalid format {:?}: expected fields such as %i or %.10j", format);
        if (field == "%")
            columns.back().suffix += field + suffix;
        else
            columns.push_back({field, parse_uint(width).value_or(0), side == ".", suffix});
    }
    return columns;
}

Result<std::vector<Column>> parse_named_columns(std::string_view format) {
    std::vector<Column> columns;
    for (const auto& item : split(format, ',')) {
        std::string field, side, width, suffix;
        if (item.empty()) continue;
        if (!RE2::FullMatch(item, R"(([\w-]+)(?::(\.?)(\d{0,4})(.*))?)", &field, &side, &width, &suffix))
            return make_error(Code::InvalidArgument,
                              "--Format is {:?}, expected fields such as NodeList,Partition:.30", format);
        columns.push_back({field, parse_uint(width).value_or(item == field ? 20 : 0), side == ".", suffix});
    }
    return columns;
}

std::string slurm_duration(int64_t ns, bool is_short) {
    const int64_t seconds = std::max<int64_t>(0, ns) / kSecond, minutes = seconds / 60, hours = minutes / 60;
    if (hours >= 24)
        return fmt::format("{}-{:02}:{:02}:{:02}", hours / 24, hours % 24, minutes % 60, seconds % 60);
    if (hours == 0 && is_short) return fmt::format("{}:{:02}", minutes, seconds % 60);
    return fmt::format("{:0{}}:{:02}:{:02}", hours, is_short ? 1 : 2, minutes % 60, seconds % 60);
}

std::string slurm_time(int64_t unix_ns, std::string_view absent) {
    return unix_ns == 0 ? std::string(absent)
                        : format_local_rfc3339(unix_ns).substr(0, sizeof "2000-01-01T00:00:00" - 1);
}

std::optional<int64_t> parse_slurm_date(const std::string& text, Tense tense) {
    static const std::map<std::string, int64_t> kUnits = {{"", 1},        {"second", 1},   {"minute", 60},
                                                          {"hour", 3600}, {"day", 86'400}, {"week", 604'800}};
    static const std::map<std::string, std::string> kNamedTimes = {
        {"midnight", "00:00"}, {"noon", "12:00"}, {"fika", "15:00"}, {"teatime", "16:00"}};
    const std::time_t now = unix_now() / kSecond;
    std::string unit;
    if (text == "now") return now;
    if (int count = 0;
        RE2::FullMatch(text, R"(now([+-]\d{1,8})([a-z]*?)s?)", &count, &unit) && kUnits.contains(unit))
        return now + count * kUnits.at(unit);
    const auto& written = kNamedTimes.contains(text) ? kNamedTimes.at(text) : text;
    for (const std::string format :
         {"%Y-%m-%dT%T", "%Y-%m-%dT%R", "%Y-%m-%d", "%m/%d/%y", "%m/%d/%y-%T", "%m/%d/%y-%R", "%m/%d",
          "%m/%d-%T", "%m/%d-%R", "%m.%d.%y", "%m.%d", "%m%d%y", "%m%d", "%T", "%R", "today", "tomorrow"}) {
        std::tm time{};
        ::localtime_r(&now, &time);
        time.tm_hour = time.tm_min = time.tm_sec = 0;
        time.tm_isdst = -1;
        if (const char* end = ::strptime(written.c_str(), format.c_str(), &time);
            end == nullptr || *end != '\0')
            continue;
        auto today = time;
        const bool has_passed = (format == "%T" || format == "%R") && std::mktime(&today) < now;
        if (format == "tomorrow" || (has_passed && tense == Tense::Future)) ++time.tm_mday;
        return std::mktime(&time);
    }
    return std::nullopt;
}

}  // namespace drover::cli::slurm
