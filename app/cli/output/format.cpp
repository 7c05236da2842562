// SPDX-License-Identifier: Apache-2.0
#include "cli/output/format.h"

#include <cmath>

#include "base/clock.h"
#include "base/escape.h"
#include "base/strings.h"

namespace drover::cli {
namespace {

bool begins_character(char c) {
    return (static_cast<unsigned char>(c) & 0xC0) != 0x80;
}

size_t characters(std::string_view text) {
    return static_cast<size_t>(std::count_if(text.begin(), text.end(), begins_character));
}

// Begins a colour in place of the escape character: a byte that no text of users has, for theirs is UTF-8.
constexpr char kInk = '\xff';

}  // namespace

std::string table(const std::vector<Row>& rows, Empty empty) {
    std::vector<size_t> widths;
    auto cell = [&](const std::string& text) {
        return text.find_first_not_of(' ') == std::string::npos && empty == Empty::ShowNone ? "<none>"
                                                                                            : visible(text);
    };
    for (const auto& row : rows) {
        if (widths.size() < row.size()) widths.resize(row.size());
        for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], characters(cell(row[i])));
    }
    std::string out;
    for (size_t r = 0; r < rows.size(); ++r) {
        if (r > 0) out += '\n';
        for (size_t i = 0; i < rows[r].size(); ++i) {
            auto text = cell(rows[r][i]);
            out += text;
            if (i + 1 < rows[r].size()) out.append(widths[i] - characters(text) + 2, ' ');
        }
    }
    return out;
}

std::string key_values(const KeyValues& pairs) {
    size_t width = 0;
    for (const auto& [key, value] : pairs) width = std::max(width, characters(visible(key)));
    std::string out;
    for (const auto& [key, value] : pairs) {
        if (!out.empty()) out += '\n';
        const auto name = visible(key);
        out += name;
        out.append(width - characters(name), ' ');
        out += " = ";
        out += value.empty() ? "<none>" : visible(value);
    }
    return out;
}

std::string wrap_text(std::string_view text, size_t indent, size_t width) {
    std::vector<std::string> lines;
    const auto add = [&](const std::string& line) {
        lines.push_back(line.empty() ? "" : std::string(indent, ' ') + line);
    };
    for (const auto& paragraph : split(text, '\n')) {
        std::string line;
        for (const auto& word : split(paragraph, ' ')) {
            if (!line.empty() && indent + line.size() + 1 + word.size() > width) add(std::exchange(line, ""));
            if (!line.empty()) line += ' ';
            line += word;
        }
        add(line);
    }
    return join(lines, "\n");
}

std::string format_time(int64_t unix_ns) {
    return unix_ns < kSecond ? "N/A" : format_local_rfc3339(unix_ns);
}

std::string relative_time(int64_t unix_ns, int64_t now_ns) {
    if (unix_ns <= 0) return "";
    std::string_view suffix = now_ns >= unix_ns ? "ago" : "from now";
    int64_t seconds = (std::abs(now_ns - unix_ns) + kSecond / 2) / kSecond;
    struct Unit {
        int64_t seconds;
        std::string_view name;
    };
    constexpr Unit kUnits[] = {{int64_t{12} * 30 * 86400, "y"},
                               {int64_t{30} * 86400, "mo"},
                               {86400, "d"},
                               {3600, "h"},
                               {60, "m"},
                               {1, "s"}};
    std::string out;
    int shown = 0;
    for (const auto& unit : kUnits) {
        auto count = seconds / unit.seconds;
        seconds %= unit.seconds;
        if (count == 0) continue;
        out += fmt::format("{}{}", count, unit.name);
        if (++shown == 2) break;  // the two coarsest say enough
    }
    return fmt::format("{} {}", out.empty() ? "0s" : out, suffix);
}

std::string format_bytes(uint64_t bytes) {
    constexpr std::string_view kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    if (bytes < 10) return fmt::format("{} B", bytes);
    size_t unit = 0;
    double value = static_cast<double>(bytes);
    while (value >= 1024 && unit + 1 < std::size(kUnits)) {
        value /= 1024;
        ++unit;
    }
    value = std::floor(value * 10 + 0.5) / 10;
    return value < 10 && unit > 0 ? fmt::format("{:.1f} {}", value, kUnits[unit])
                                  : fmt::format("{:.0f} {}", value, kUnits[unit]);
}

std::string format_float(double value) {
    auto text = fmt::format("{:.3g}", value);
    return text == "-0" ? "0" : text;
}

std::string paint(std::string_view text, std::string_view colour) {
    return fmt::format("{0}[{1}m{2}{0}[0m", kInk, colour, text);
}

std::string for_terminal(std::string_view text) {
    return replace_all(visible(text, "\n\t"), std::string(1, kInk), "\033");
}

std::string Quoted::operator()(std::string_view text) const {
    std::string out = "\"";
    for (char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (append_common_escape(out, byte)) continue;
        if (byte < 0x20 || byte == 0x7f)
            out += fmt::format("\\x{:02x}", byte);
        else
            out += c;
    }
    return visible(out) + "\"";
}

std::string shell_word(std::string_view text) {
    const bool plain = text.find_first_of(" \t\n'\"\\$`&?*;()<>|#~!{}[]") == std::string_view::npos;
    return plain ? std::string(text) : "'" + replace_all(text, "'", "'\\''") + "'";
}

std::string_view last_lines(std::string_view text, int64_t count) {
    size_t at = text.size();
    if (at > 0 && text[at - 1] == '\n') --at;
    for (int64_t seen = 0; at > 0; --at)
        if (text[at - 1] == '\n' && ++seen == count) break;
    return text.substr(at);
}

size_t terminal_rows(std::string_view text, size_t columns) {
    size_t rows = 1;
    size_t width = 0;
    bool colour = false;
    for (char c : text) {
        if (colour || c == '\033') {
            colour = c != 'm';
        } else if (c == '\n') {
            ++rows;
            width = 0;
        } else if (begins_character(c) && width++ == columns) {
            ++rows;
            width = 1;
        }
    }
    return rows;
}

std::string limit_id(std::string_view id, size_t length) {
    return std::string(id.substr(0, length));
}

}  // namespace drover::cli
