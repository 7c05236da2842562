// SPDX-License-Identifier: Apache-2.0
#include "simulator/replay/csv.h"

#include <algorithm>
#include <chrono>
#include <cmath>

#include "base/clock.h"
#include "base/strings.h"
#include "base/text_file.h"
#include "base/unicode.h"
#include "simulator/replay/limits.h"

namespace drover::server::replay {
namespace {

std::string utf16_to_utf8(std::string_view bytes) {
    const size_t high = bytes.starts_with('\xFF') ? 1 : 0;
    const auto unit = [&](size_t at) -> uint32_t {
        return static_cast<uint8_t>(bytes[at + high]) * 256u + static_cast<uint8_t>(bytes[at + 1 - high]);
    };
    std::string text;
    for (size_t at = 2; at + 1 < bytes.size(); at += 2) {
        uint32_t code = unit(at);
        if ((code & 0xFC00) == 0xD800 && at + 3 < bytes.size() && (unit(at + 2) & 0xFC00) == 0xDC00) {
            at += 2;
            code = 0x10000 + ((code & 0x3FF) << 10) + (unit(at) & 0x3FF);
        }
        append_utf8(text, code);
    }
    return text;
}

// Returns UTF-8 with LF line endings and without no-break spaces.
std::string normalized_text(std::string_view bytes) {
    const auto utf8 = utf8_content(bytes);
    std::string text = replace_all(utf8 ? std::string(*utf8) : utf16_to_utf8(bytes), "\r\n", "\n");
    std::ranges::replace(text, '\r', '\n');
    return replace_all(replace_all(text, "\u00A0", " "), "\u202F", " ");
}

// Splits text into records (RFC 4180).
class RecordReader {
 public:
    RecordReader(std::string_view text, char delimiter) : rest_(text), delimiter_(delimiter) {}

    // Returns the next record that has any content, or no cells at the end of the text.
    Result<std::vector<std::string>> next() {
        while (!rest_.empty()) {
            line_ = next_line_++;
            std::vector<std::string> cells;
            do {
                if (cells.size() == kColumnsMax)
                    return make_error(Code::InvalidArgument, "line {}: found more than {} columns", line_,
                                      kColumnsMax);
                const auto cell = next_cell();
                if (!cell)
                    return make_error(Code::InvalidArgument,
                                      "line {}, column {}: found an opening quote, expected a closing quote "
                                      "at the end of the cell",
                                      line_, cells.size() + 1);
                cells.emplace_back(trim(*cell));
            } while (skip(delimiter_));
            skip('\n');
            if (std::ranges::any_of(cells, [](const auto& cell) { return !cell.empty(); })) return cells;
        }
        return std::vector<std::string>();
    }
    size_t line() const { return line_; }  // where the last record began
    char delimiter() const { return delimiter_; }

 private:
    bool skip(char c) {
        if (!rest_.starts_with(c)) return false;
        rest_.remove_prefix(1);
        return true;
    }
    std::string_view take_until(std::string_view any_of) {
        const auto taken = rest_.substr(0, rest_.find_first_of(any_of));
        rest_.remove_prefix(taken.size());
        return taken;
    }
    std::optional<std::string> next_cell() {
        const std::string ends = {delimiter_, '\n'};
        while (skip(' ')) continue;
        if (!skip('"')) return std::string(take_until(ends));
        std::string cell;
        for (;; cell += '"') {
            cell += take_until("\"");
            if (!skip('"')) return std::nullopt;
            if (!skip('"')) break;
        }
        next_line_ += static_cast<size_t>(std::ranges::count(cell, '\n'));
        if (!trim(take_until(ends)).empty()) return std::nullopt;
        return cell;
    }

    std::string_view rest_;
    char delimiter_;
    size_t line_ = 1, next_line_ = 1;
};

struct Header {
    RecordReader rows;  // positioned after the header
    std::vector<std::string> names, missing;
};

// Tries each delimiter on the first rows, and returns the row that lacks the fewest required columns.
Header find_header(std::string_view text, const std::vector<std::string>& required) {
    Header best{{text, ','}, {}, required};
    for (const char delimiter : {',', ';', '\t', '|'}) {
        RecordReader rows(text, delimiter);
        for (size_t i = 0; i <= kTitleRowsMax && !best.missing.empty(); ++i) {
            auto names = rows.next();
            if (!names) break;
            auto missing = required;
            for (auto& name : *names) {
                name = replace_all(to_lower(name), " ", "_");
                std::erase(missing, name);
            }
            if (missing.size() < best.missing.size()) best = {rows, std::move(*names), std::move(missing)};
        }
    }
    return best;
}

Status check_header(const Header& header, const CsvColumns& columns) {
    if (!header.missing.empty())
        return make_error(Code::InvalidArgument, "line {}: found no column {}, expected a CSV header with {}",
                          header.rows.line(), header.missing.front(), join(columns.required, ","));
    for (const auto* names : {&columns.required, &columns.optional})
        for (const auto& name : *names)
            if (const auto count = std::ranges::count(header.names, name); count > 1)
                return make_error(Code::InvalidArgument, "line {}: found {} columns named {}, expected one",
                                  header.rows.line(), count, name);
    return {};
}

// Parses a number that has the given decimal mark, and optionally thousands separators.
std::optional<double> parse_localized(std::string_view text, char decimal_mark) {
    const size_t mark = text.find(decimal_mark);
    std::string digits(text.substr(0, mark));
    if (const size_t first = digits.find_first_of(".,' "); first != std::string::npos) {
        const auto groups = split(digits, digits[first]);
        const auto is_group = [](const std::string& group) { return group.size() == 3 && parse_uint(group); };
        if (first == 0 || first > 3 || digits[0] == '0' ||
            !std::all_of(groups.begin() + 1, groups.end(), is_group))
            return std::nullopt;
        digits = join(groups, "");
    }
    if (mark != std::string_view::npos) digits.append(".").append(text.substr(mark + 1));
    const auto value = parse_double(digits);
    return value && std::isfinite(*value) ? value : std::nullopt;
}

// Parses [D-]HH:MM:SS, with any number of hours, into seconds.
std::optional<double> parse_clock_duration(std::string_view text) {
    const size_t dash = text.find('-');
    const auto parts = split(text.substr(dash + 1), ':');  // npos + 1 is 0
    if (parts.size() != 3) return std::nullopt;
    const auto days = parse_uint(dash == std::string_view::npos ? "0" : text.substr(0, dash));
    const auto hours = parse_uint(parts[0]), minutes = parse_uint(parts[1]);
    const auto seconds = parse_double(replace_all(parts[2], ",", "."));
    if (!days || !hours || !minutes || *minutes > 59 || !seconds || !(*seconds >= 0 && *seconds < 60))
        return std::nullopt;
    return (static_cast<double>(*days) * 24 + static_cast<double>(*hours)) * 3600 +
           static_cast<double>(*minutes) * 60 + *seconds;
}

// Parses a time zone, which may be empty, into seconds ahead of UTC.
std::optional<double> parse_utc_offset(std::string_view zone) {
    if (zone.empty() || zone == "Z" || zone == "UTC") return 0;
    auto digits = replace_all(std::string(zone.substr(1)), ":", "");
    if (digits.size() == 2) digits += "00";
    const auto value = parse_uint(digits);
    if ((zone[0] != '+' && zone[0] != '-') || digits.size() != 4 || !value || *value > 1400)
        return std::nullopt;
    return (zone[0] == '-' ? -60.0 : 60.0) * static_cast<double>(*value / 100 * 60 + *value % 100);
}

// Parses YYYY-MM-DD[THH:MM[:SS]][ZONE] into Unix seconds. It also accepts slashes or dots in the date, and a
// space before the time or the zone.
std::optional<double> parse_date_time(std::string_view text) {
    const auto date = text.substr(0, text.find_first_of("T "));
    if (date.size() < 8 || date.find_first_of("-/.") != 4) return std::nullopt;
    const auto parts = split(date, date[4]);
    if (parts.size() != 3 || parts[1].size() > 2 || parts[2].size() > 2) return std::nullopt;
    const auto year = parse_uint(parts[0]), month = parse_uint(parts[1]), day = parse_uint(parts[2]);
    if (!year || !month || !day) return std::nullopt;
    const auto calendar =
        std::chrono::year(static_cast<int>(*year)) / static_cast<int>(*month) / static_cast<int>(*day);
    const auto rest = trim(text.substr(std::min(text.size(), date.size() + 1)));
    std::string clock(rest.substr(0, rest.find_first_of("Z+- ")));
    const auto offset = parse_utc_offset(trim(rest.substr(clock.size())));
    if (clock.empty()) clock = "0:00";
    if (std::ranges::count(clock, ':') == 1) clock += ":00";
    const auto seconds = parse_clock_duration(clock);
    if (!calendar.ok() || !offset || !seconds || *seconds >= 86'400) return std::nullopt;
    return static_cast<double>(std::chrono::sys_days(calendar).time_since_epoch().count()) * 86'400 +
           *seconds - *offset;
}

int64_t whole_milliseconds_ns(double seconds) {
    return static_cast<int64_t>(std::llround(seconds * 1000)) * kMillisecond;
}

}  // namespace

size_t CsvRow::position(std::string_view column) const {
    return static_cast<size_t>(std::find(header_.begin(), header_.end(), column) - header_.begin());
}

std::string_view CsvRow::text(std::string_view column) const {
    const size_t at = position(column);
    return at < std::min(header_.size(), cells_.size()) ? cells_[at] : std::string_view();
}

Error CsvRow::invalid(std::string_view column, std::string_view expected) const {
    const auto found = valid_utf8(std::string(text(column).substr(0, kNameBytesMax)));
    return make_error(Code::InvalidArgument, "line {}, column {} ({}): found {}, expected {}", line_,
                      position(column) + 1, column, found.empty() ? "no value" : fmt::format("{:?}", found),
                      expected);
}

Result<double> CsvRow::number(std::string_view column, int64_t min, int64_t max) const {
    const auto point = parse_localized(text(column), '.'), comma = parse_localized(text(column), ',');
    // Locales with a decimal comma do not delimit with commas, so there "1,500" has only one reading.
    if (point && comma && *point != *comma && delimiter_ != ',')
        return invalid(column,
                       fmt::format("an unambiguous number: this could be {} or {}; save the file without "
                                   "thousands separators and with at most two decimals",
                                   *point, *comma));
    const auto value = point ? point : comma;
    if (!value || *value < static_cast<double>(min) || *value > static_cast<double>(max))
        return invalid(column, fmt::format("a number from {} to {}", min, max));
    return *value;
}

Result<int64_t> CsvRow::integer(std::string_view column, int64_t min, int64_t max) const {
    DROVER_TRY(const double value, number(column, min, max));
    if (value != std::floor(value)) return invalid(column, "a whole number");
    return static_cast<int64_t>(value);
}

Result<int64_t> CsvRow::duration(std::string_view column, int64_t seconds_max) const {
    if (text(column).find(':') == std::string_view::npos) {
        DROVER_TRY(const double seconds, number(column, 0, seconds_max));
        return whole_milliseconds_ns(seconds);
    }
    const auto seconds = parse_clock_duration(text(column));
    if (!seconds || *seconds > static_cast<double>(seconds_max))
        return invalid(column, fmt::format("HH:MM:SS or D-HH:MM:SS, of at most {} seconds", seconds_max));
    return whole_milliseconds_ns(*seconds);
}

Result<int64_t> CsvRow::time(std::string_view column, int64_t seconds_max) const {
    const auto cell = text(column);
    const auto date = parse_date_time(cell);
    if (date && *date >= 0 && *date <= static_cast<double>(seconds_max)) return whole_milliseconds_ns(*date);
    auto elapsed = duration(column, seconds_max);
    const auto is_separator = [](char c) { return c == '-' || c == '/' || c == '.' || c == ' '; };
    if (elapsed || std::ranges::count_if(cell, is_separator) < 2) return elapsed;
    return invalid(column, "seconds, or a date with the year first, such as 2026-03-01 14:30:00");
}

bool has_csv_header(std::string_view bytes, const std::vector<std::string>& names) {
    return find_header(normalized_text(bytes), names).missing.empty();
}

Status read_csv(std::string_view bytes, const CsvColumns& columns,
                const std::function<Status(const CsvRow&)>& visit) {
    if (bytes.starts_with("PK\3\4"))
        return Error(Code::InvalidArgument,
                     "found a workbook or ZIP archive, expected text: save the sheet as CSV");
    const std::string text = normalized_text(bytes);
    auto header = find_header(text, columns.required);
    DROVER_CHECK(check_header(header, columns));
    auto& rows = header.rows;
    for (size_t count = 0; count <= kRowsMax; ++count) {
        DROVER_TRY(const auto cells, rows.next());
        if (cells.empty() && count == 0)
            return make_error(Code::InvalidArgument,
                              "line {}: found only a header, expected at least one row", rows.line());
        if (cells.empty()) return {};
        for (size_t at = header.names.size(); at < cells.size(); ++at)
            if (!cells[at].empty())
                return make_error(Code::InvalidArgument,
                                  "line {}, column {}: found a value, expected only the header's {} columns",
                                  rows.line(), at + 1, header.names.size());
        if (const auto first = to_lower(cells[0]); first == "total" || first == "grand total")
            return make_error(Code::InvalidArgument,
                              "line {}, column 1: found a row of totals, expected only data: remove it",
                              rows.line());
        DROVER_CHECK(visit(CsvRow(header.names, cells, rows.line(), rows.delimiter())));
    }
    return make_error(Code::InvalidArgument, "line {}: found more than {} rows: split the file", rows.line(),
                      kRowsMax);
}

}  // namespace drover::server::replay
