// SPDX-License-Identifier: Apache-2.0
#include "template/print_number.h"

#include <charconv>
#include <cmath>

#include <fmt/format.h>

#include "base/unicode.h"
#include "template/print.h"

namespace drover::templates {
namespace {

size_t characters(std::string_view text) {
    size_t count = 0;
    for (size_t i = 0; i < text.size(); i += next_code_point(text, i).length) ++count;
    return count;
}

// Formats a number with std::to_chars. A negative precision gives the fewest digits that round-trip.
std::string digits(double number, std::chars_format format, int precision) {
    // Above 2^53, to_chars prints the exact integer. Go pads the shortest digits with zeros.
    if (precision < 0 && format == std::chars_format::fixed && std::isfinite(number) &&
        std::fabs(number) > 0x1p53) {
        auto padded = digits(number, std::chars_format::scientific, -1);
        const auto exponent = padded.find('e');
        const size_t length = std::stoul(padded.substr(exponent + 1)) + (number < 0 ? 2 : 1);
        padded.resize(exponent);
        std::erase(padded, '.');
        padded.resize(length, '0');
        return padded;
    }
    std::string out(precision > 0 ? static_cast<size_t>(precision) + 350 : 400, '\0');
    char* end = out.data() + out.size();
    const auto done = precision < 0 ? std::to_chars(out.data(), end, number, format)
                                    : std::to_chars(out.data(), end, number, format, precision);
    out.resize(static_cast<size_t>(done.ptr - out.data()));
    return out;
}

std::string general(double number, int precision) {
    if (precision >= 0) return digits(number, std::chars_format::general, precision);
    // As in Go, use scientific notation if the exponent is below -4 or above 5, even where it is longer:
    // 123456789 prints as 1.23456789e+08.
    const auto scientific = digits(number, std::chars_format::scientific, -1);
    const auto exponent = std::atoi(scientific.c_str() + scientific.find('e') + 1);
    return exponent < -4 || exponent >= 6 ? scientific : digits(number, std::chars_format::fixed, -1);
}

std::string escaped(uint32_t point, char quote, bool ascii) {
    constexpr std::string_view kLetters = "abtnvfr";  // the escapes \a to \r, for ASCII codes 7 to 13
    if (point == static_cast<uint32_t>(quote) || point == '\\') return {'\\', static_cast<char>(point)};
    if (point >= 7 && point < 14) return {'\\', kLetters[point - 7]};
    if (ascii ? point >= 0x20 && point < 0x7F : is_printable(point)) {
        std::string out;
        append_utf8(out, point);
        return out;
    }
    if (point < 0x20 || point == 0x7F) return fmt::format("\\x{:02x}", point);
    return point < 0x10000 ? fmt::format("\\u{:04x}", point) : fmt::format("\\U{:08x}", point);
}

}  // namespace

std::string shortest(double number, char verb) {
    if (verb == 'g') return general(number, -1);
    return digits(number, verb == 'f' ? std::chars_format::fixed : std::chars_format::scientific, -1);
}

std::string quoted_text(std::string_view text, char quote, bool ascii) {
    std::string out(1, quote);
    for (size_t i = 0; i < text.size();) {
        const auto point = decode_utf8(text, i);
        if (point.length == 0)
            out += fmt::format("\\x{:02x}", static_cast<unsigned char>(text[i]));
        else
            out += escaped(point.value, quote, ascii);
        i += std::max<size_t>(point.length, 1);
    }
    return out + quote;
}

std::string Flags::padded(std::string text) const {
    if (!width) return text;
    const auto have = characters(text);
    const auto want = static_cast<size_t>(width.value_or(0));
    if (have >= want) return text;
    if (minus) return text + std::string(want - have, ' ');
    return std::string(want - have, zero ? '0' : ' ') + text;
}

std::string Flags::integer(uint64_t magnitude, bool negative, int base, char verb) const {
    char buffer[64];
    const auto end = std::to_chars(buffer, buffer + sizeof buffer, magnitude, base).ptr;
    std::string text(buffer, end);
    auto plain = *this;
    plain.zero = false;
    size_t digits_min = 0;
    if (precision) {
        if (*precision == 0 && magnitude == 0) return plain.padded("");
        digits_min = static_cast<size_t>(*precision);
    } else if (zero && !minus && width) {
        digits_min = static_cast<size_t>(*width);
        if (digits_min > 0 && (negative || plus || space)) --digits_min;  // leave space for the sign
    }
    if (text.size() < digits_min) text.insert(0, digits_min - text.size(), '0');
    if (verb == 'X')
        for (auto& c : text) c = static_cast<char>(std::toupper(c));
    if (sharp && base == 2) text.insert(0, "0b");
    if (sharp && base == 8 && text[0] != '0') text.insert(0, "0");
    if (sharp && base == 16) text.insert(0, verb == 'X' ? "0X" : "0x");
    if (verb == 'O') text.insert(0, "0o");
    if (negative || plus || space) text.insert(0, negative ? "-" : plus ? "+" : " ");
    return plain.padded(std::move(text));
}

std::string Flags::real(double number, char verb, int default_precision) const {
    const int digits_wanted = precision.value_or(default_precision);
    const bool negative = std::signbit(number) && !std::isnan(number);
    const double magnitude = std::fabs(number);
    std::string text;
    if (std::isnan(number)) {
        text = "NaN";
    } else if (std::isinf(number)) {
        text = "Inf";
    } else if (verb == 'e' || verb == 'E') {
        text = digits(magnitude, std::chars_format::scientific, digits_wanted);
    } else if (verb == 'f' || verb == 'F') {
        text = digits(magnitude, std::chars_format::fixed, digits_wanted);
    } else if (verb == 'b') {  // %b prints an integer mantissa and a binary exponent.
        int exponent = 0;
        const double mantissa = std::frexp(magnitude, &exponent);
        text = magnitude == 0
                   ? "0p-1074"
                   : fmt::format("{}p{:+}", static_cast<uint64_t>(std::ldexp(mantissa, 53)), exponent - 53);
    } else if (verb == 'x' || verb == 'X') {
        text = "0x" + digits(magnitude, std::chars_format::hex, digits_wanted);
        if (text.size() - text.find('p') == 3)
            text.insert(text.size() - 1, "0");  // Pad the exponent to two digits.
    } else {
        text = general(magnitude, digits_wanted);
    }
    if (verb == 'E' || verb == 'G' || verb == 'X')
        for (auto& c : text) c = static_cast<char>(std::toupper(c));
    const char sign = negative ? '-' : plus || std::isinf(number) ? '+' : space ? ' ' : '\0';
    auto how = *this;
    if (std::isnan(number) || std::isinf(number)) how.zero = false;
    if (!sign) return how.padded(std::move(text));
    if (how.zero && !minus && width && static_cast<size_t>(*width) > text.size() + 1)
        text.insert(0, static_cast<size_t>(*width) - text.size() - 1, '0');
    return how.padded(sign + text);
}

std::string Flags::character(uint64_t code_point) const {
    std::string text;
    append_utf8(text, code_point > 0x10FFFF ? 0xFFFD : static_cast<uint32_t>(code_point));
    return padded(std::move(text));
}

std::string Flags::quoted_character(uint64_t code_point) const {
    const auto point = code_point > 0x10FFFF ? 0xFFFD : static_cast<uint32_t>(code_point);
    return padded("'" + escaped(point, '\'', plus) + "'");
}

std::string Flags::code_point(uint64_t code_point) const {
    auto text = fmt::format("U+{:0{}X}", code_point, std::max(4, precision.value_or(4)));
    if (sharp && code_point <= 0x10FFFF && is_printable(static_cast<uint32_t>(code_point))) {
        text += " '";
        append_utf8(text, static_cast<uint32_t>(code_point));
        text += "'";
    }
    auto how = *this;
    how.zero = false;
    return how.padded(std::move(text));
}

}  // namespace drover::templates
