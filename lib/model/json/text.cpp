// SPDX-License-Identifier: Apache-2.0
// See text.h and json.h.
#include "model/json/text.h"

#include <array>
#include <charconv>
#include <cmath>
#include <cstring>

#include "base/escape.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "model/json/reader.h"

namespace drover::model::json {

namespace {

// What stands in a string as it is.
constexpr auto kPlain = [] {
    std::array<bool, 256> plain{};
    for (size_t c = 0x20; c < 0x80; ++c) plain[c] = c != '"' && c != '\\';
    return plain;
}();

// The same of eight characters at a time: how many from `at` on, in steps of eight.
size_t plain_run(std::string_view text, size_t at) {
    constexpr uint64_t kEach = 0x0101010101010101, kHigh = 0x80 * kEach;
    size_t end = at;
    for (; end + 8 <= text.size(); end += 8) {
        uint64_t eight;
        std::memcpy(&eight, text.data() + end, 8);
        // A high bit is left where one is below the space, a quote, a backslash, or no ASCII.
        const uint64_t special = (eight - 0x20 * kEach) | ((eight ^ ('"' * kEach)) - kEach) |
                                 ((eight ^ ('\\' * kEach)) - kEach) | eight;
        if ((special & kHigh) != 0) break;
    }
    return end - at;
}

void append_escape(std::string& out, unsigned char c) {
    if (append_common_escape(out, c)) return;
    if (c == '\b' || c == '\f') {
        out += c == '\b' ? "\\b" : "\\f";
        return;
    }
    constexpr char kHex[] = "0123456789abcdef";
    out += "\\u00";
    out += kHex[c >> 4];
    out += kHex[c & 15];
}

}  // namespace

void append_quoted(std::string& out, std::string_view text) {
    out += '"';
    size_t start = 0;
    for (size_t i = plain_run(text, 0); i < text.size();) {
        auto c = static_cast<unsigned char>(text[i]);
        if (kPlain[c]) {
            i++;
            continue;
        }
        size_t length = c < 0x80 ? 0 : utf8_length(text, i);
        if (length > 0) {
            i += length;
            continue;
        }
        out.append(text.substr(start, i - start));
        if (c < 0x80)
            append_escape(out, c);
        else
            out += "\xEF\xBF\xBD";  // not UTF-8: U+FFFD
        start = ++i;
    }
    out.append(text.substr(start));
    out += '"';
}

void append_quoted_as_go(std::string& out, std::string_view text) {
    std::string plain;
    append_quoted(plain, text);
    for (size_t i = 0; i < plain.size(); i++) {
        const char c = plain[i];
        const auto line_end = std::string_view(plain).substr(i, 3);
        if (c == '<' || c == '>' || c == '&') {
            append_escape(out, static_cast<unsigned char>(c));
        } else if (line_end == "\u2028" || line_end == "\u2029") {
            out += line_end == "\u2028" ? "\\u2028" : "\\u2029";
            i += 2;
        } else {
            out += c;
        }
    }
}

void append_real(std::string& out, double value) {
    if (!std::isfinite(value)) value = 0;
    const double size = std::abs(value);
    const bool plain = size == 0 || (size >= 1e-6 && size < 1e21);
    char digits[64];
    auto end = std::to_chars(digits, digits + sizeof digits, value,
                             plain ? std::chars_format::fixed : std::chars_format::scientific)
                   .ptr;
    // An exponent has two digits at least here, and no zero in front there: 1e-07, 1e-7.
    if (!plain && end[-2] == '0' && end[-3] == '-') {
        end[-2] = end[-1];
        end--;
    }
    out.append(digits, static_cast<size_t>(end - digits));
}

}  // namespace drover::model::json
