// SPDX-License-Identifier: Apache-2.0
#include "template/literal.h"

#include <charconv>
#include <cmath>
#include <limits>

#include "base/strings.h"
#include "base/unicode.h"

namespace drover::templates {
namespace {

std::optional<uint32_t> digits(std::string_view text, size_t at, size_t count, int base) {
    uint32_t value = 0;
    if (at + count > text.size()) return std::nullopt;
    const auto end = text.data() + at + count;
    const auto done = std::from_chars(text.data() + at, end, value, base);
    return done.ec == std::errc() && done.ptr == end ? std::optional(value) : std::nullopt;
}

// Decodes the escape sequence at `at`, just after its backslash, and advances `at`.
bool append_escape(std::string& out, std::string_view text, size_t& at, char quote) {
    constexpr std::string_view kLetters = "abtnvfr";
    const char c = at < text.size() ? text[at++] : '\0';
    if (const auto letter = kLetters.find(c); c && letter != kLetters.npos) {
        out += static_cast<char>(7 + letter);
        return true;
    }
    if (c == '\\' || c == quote) {
        out += c;
        return true;
    }
    const size_t count = c == 'x' ? 2 : c == 'u' ? 4 : c == 'U' ? 8 : 3;
    const bool octal = c >= '0' && c <= '7';
    if (!octal && count == 3) return false;
    if (octal) --at;
    const auto value = digits(text, at, count, octal ? 8 : 16);
    if (!value) return false;
    at += count;
    if (octal || c == 'x') {
        if (*value > 255) return false;
        out += static_cast<char>(*value);
        return true;
    }
    if (*value > 0x10FFFF || (*value >= 0xD800 && *value < 0xE000)) return false;
    append_utf8(out, *value);
    return true;
}

// Removes the underscores from a Go number literal such as 1_000. Returns false if an underscore is leading,
// trailing or doubled.
bool drop_underscores(std::string& text) {
    std::string out;
    char before = '_';
    for (size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '_') {
            out += text[i];
        } else if (before == '_' || i + 1 == text.size()) {
            return false;
        }
        before = text[i];
    }
    text = std::move(out);
    return true;
}

}  // namespace

std::optional<std::string> unquoted(std::string_view text) {
    if (text.size() < 2 || text.front() != text.back()) return std::nullopt;
    const char quote = text.front();
    text = text.substr(1, text.size() - 2);
    if (quote == '`') {
        if (text.find('`') != text.npos) return std::nullopt;
        return replace_all(text, "\r", "");
    }
    if (quote != '"' && quote != '\'') return std::nullopt;
    std::string out;
    for (size_t at = 0; at < text.size();) {
        const char c = text[at++];
        if (c == quote || c == '\n') return std::nullopt;
        if (c != '\\')
            out += c;
        else if (!append_escape(out, text, at, quote))
            return std::nullopt;
    }
    return out;
}

std::optional<uint64_t> parse_uint64(std::string_view text, int base) {
    std::string plain(text);
    if (base == 0) {
        base = 10;
        const char second = text.size() > 1 && text[0] == '0' ? static_cast<char>(text[1] | 0x20) : '\0';
        if (second == 'x' || second == 'o' || second == 'b') {
            base = second == 'x' ? 16 : second == 'o' ? 8 : 2;
            plain.erase(0, 2);
            if (starts_with(plain, "_")) plain.erase(0, 1);
        } else if (second) {
            base = 8;
        }
        if (!drop_underscores(plain)) return std::nullopt;
    }
    uint64_t value = 0;
    const auto end = plain.data() + plain.size();
    const auto done = std::from_chars(plain.data(), end, value, base);
    if (done.ec != std::errc() || done.ptr != end) return std::nullopt;
    return value;
}

std::optional<int64_t> parse_int64(std::string_view text, int base) {
    const bool negative = starts_with(text, "-");
    if (negative || starts_with(text, "+")) text.remove_prefix(1);
    const auto magnitude = parse_uint64(text, base);
    constexpr auto kMax = static_cast<uint64_t>(std::numeric_limits<int64_t>::max());
    if (!magnitude || *magnitude > kMax + (negative ? 1 : 0)) return std::nullopt;
    return static_cast<int64_t>(negative ? 0 - *magnitude : *magnitude);
}

std::optional<double> parse_float64(std::string_view text) {
    const bool negative = starts_with(text, "-");
    if (negative || starts_with(text, "+")) text.remove_prefix(1);
    auto plain = to_lower(text);
    const double sign = negative ? -1 : 1;
    if (plain == "inf" || plain == "infinity") return sign * std::numeric_limits<double>::infinity();
    if (plain == "nan") return std::numeric_limits<double>::quiet_NaN();
    const bool hex = starts_with(plain, "0x");
    if (hex && plain.find('p') == plain.npos) return std::nullopt;
    if (plain.find('_') != plain.npos && !drop_underscores(plain)) return std::nullopt;
    const char* from = plain.data() + (hex ? 2 : 0);
    const char* end = plain.data() + plain.size();
    double value = 0;
    const auto done =
        std::from_chars(from, end, value, hex ? std::chars_format::hex : std::chars_format::general);
    const bool starts = from < end && (std::isxdigit(static_cast<unsigned char>(*from)) || *from == '.');
    if (!starts || done.ptr != end) return std::nullopt;
    if (done.ec == std::errc::result_out_of_range) {
        // Underflow gives 0 and overflow is an error, but from_chars reports both alike.
        const auto exponent = plain.find(hex ? 'p' : 'e');
        if (exponent == plain.npos || plain[exponent + 1] != '-') return std::nullopt;
        return sign * 0.0;
    }
    return sign * value;
}

}  // namespace drover::templates
