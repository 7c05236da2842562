// SPDX-License-Identifier: Apache-2.0
#include "base/unicode.h"

#include <clocale>
#include <cwctype>

namespace drover {
namespace {

// A fixed locale, so that case mapping and character classes do not depend on the environment.
locale_t unicode_locale() {
    static const locale_t locale = newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
    return locale;
}

template <class Map>
std::string each(std::string_view text, Map map) {
    std::string out;
    out.reserve(text.size());
    for (size_t i = 0; i < text.size();) {
        const auto point = next_code_point(text, i);
        append_utf8(out, map(point.value));
        i += point.length;
    }
    return out;
}

}  // namespace

CodePoint decode_utf8(std::string_view text, size_t at) {
    auto byte = [&](size_t i) -> uint32_t {
        return at + i < text.size() ? static_cast<unsigned char>(text[at + i]) : 0;
    };
    uint32_t first = byte(0);
    if (at >= text.size()) return {};
    if (first < 0x80) return {first, 1};
    size_t length = first >= 0xF0 && first < 0xF5 ? 4 : first >= 0xE0 ? 3 : first >= 0xC2 ? 2 : 0;
    if (length == 0 || first >= 0xF5) return {};
    uint32_t value = first & (0xFFu >> (length + 1));
    for (size_t i = 1; i < length; ++i) {
        if ((byte(i) & 0xC0) != 0x80) return {};
        value = value << 6 | (byte(i) & 0x3F);
    }
    bool overlong = (length == 3 && value < 0x800) || (length == 4 && value < 0x10000);
    if (overlong || value > 0x10FFFF || (value >= 0xD800 && value < 0xE000)) return {};
    return {value, length};
}

void append_utf8(std::string& out, uint32_t c) {
    if (c >= 0xD800 && c < 0xE000) c = 0xFFFD;
    if (c < 0x80) {
        out += static_cast<char>(c);
    } else if (c < 0x800) {
        out += static_cast<char>(0xC0 | c >> 6);
        out += static_cast<char>(0x80 | (c & 0x3F));
    } else if (c < 0x10000) {
        out += static_cast<char>(0xE0 | c >> 12);
        out += static_cast<char>(0x80 | (c >> 6 & 0x3F));
        out += static_cast<char>(0x80 | (c & 0x3F));
    } else {
        out += static_cast<char>(0xF0 | (c >> 18 & 0x07));
        out += static_cast<char>(0x80 | (c >> 12 & 0x3F));
        out += static_cast<char>(0x80 | (c >> 6 & 0x3F));
        out += static_cast<char>(0x80 | (c & 0x3F));
    }
}

bool is_valid_utf8(std::string_view text) {
    for (size_t i = 0; i < text.size();) {
        size_t length = decode_utf8(text, i).length;
        if (length == 0) return false;
        i += length;
    }
    return true;
}

CodePoint next_code_point(std::string_view text, size_t at) {
    const auto point = decode_utf8(text, at);
    return point.length ? point : CodePoint{0xFFFD, 1};
}

uint32_t upper_case(uint32_t c) {
    return unicode_locale() ? static_cast<uint32_t>(towupper_l(c, unicode_locale())) : c;
}

uint32_t lower_case(uint32_t c) {
    return unicode_locale() ? static_cast<uint32_t>(towlower_l(c, unicode_locale())) : c;
}

std::string unicode_upper(std::string_view text) {
    return each(text, upper_case);
}

std::string unicode_lower(std::string_view text) {
    return each(text, lower_case);
}

bool is_digit(uint32_t c) {
    if (c < 0x80) return c >= '0' && c <= '9';
    // glibc classifies non-ASCII digits as letters, so use a table. It lists the digit zero of each common
    // script; the digits 1 to 9 are the next nine code points.
    constexpr uint32_t kZeros[] = {0x0660, 0x06F0, 0x07C0, 0x0966, 0x09E6, 0x0A66, 0x0AE6, 0x0B66, 0x0BE6,
                                   0x0C66, 0x0CE6, 0x0D66, 0x0E50, 0x0ED0, 0x0F20, 0x1040, 0x17E0, 0xFF10};
    for (const auto zero : kZeros)
        if (c >= zero && c < zero + 10) return true;
    return false;
}

bool is_letter(uint32_t c) {
    if (c < 0x80) return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
    return unicode_locale() && iswalpha_l(c, unicode_locale()) && !is_digit(c);
}

bool is_white_space(uint32_t c) {
    return (c >= 9 && c <= 13) || c == ' ' || c == 0x85 || c == 0xA0 || c == 0x1680 ||
           (c >= 0x2000 && c <= 0x200A) || c == 0x2028 || c == 0x2029 || c == 0x202F || c == 0x205F ||
           c == 0x3000;
}

bool is_printable(uint32_t c) {
    if (c < 0x80) return c >= 0x20 && c < 0x7F;
    return !is_white_space(c) && unicode_locale() && iswprint_l(c, unicode_locale());
}

}  // namespace drover
