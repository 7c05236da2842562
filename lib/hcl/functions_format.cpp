// SPDX-License-Identifier: Apache-2.0
// format() and formatlist(): printf with Go's verbs over HCL's values.
#include <fmt/format.h>

#include "hcl/convert.h"
#include "hcl/function_tables.h"
#include "hcl/scanner.h"

namespace drover::hcl {

namespace {

constexpr size_t kWidthMax = 10000;

struct Verb {
    char letter = 'v';
    bool plus = false, minus = false, sharp = false, space = false, zero = false;
    std::optional<size_t> width, precision;
    size_t argument = 0;  // from 0
    std::string text;     // as written
};

using Text = tl::expected<std::string, std::string>;

// "%[2]-5.1f" at format[at]; moves `at` behind it. `next` is the argument used when none is named.
tl::expected<Verb, std::string> read_verb(const std::string& format, size_t& at, size_t& next) {
    Verb verb;
    size_t start = at++;
    auto read_size = [&]() -> std::optional<size_t> {
        size_t value = 0;
        bool any = false;
        for (; at < format.size() && std::isdigit(static_cast<unsigned char>(format[at])); ++at, any = true) {
            value = std::min<size_t>(value * 10 + static_cast<size_t>(format[at] - '0'), 1u << 30);
        }
        return any ? std::optional<size_t>(value) : std::nullopt;
    };
    for (; at < format.size(); ++at) {
        if (format[at] == '+')
            verb.plus = true;
        else if (format[at] == '-')
            verb.minus = true;
        else if (format[at] == '#')
            verb.sharp = true;
        else if (format[at] == ' ')
            verb.space = true;
        else if (format[at] == '0')
            verb.zero = true;
        else
            break;
    }
    verb.width = read_size();
    if (at < format.size() && format[at] == '.') {
        ++at;
        verb.precision = read_size().value_or(0);
    }
    if (at < format.size() && format[at] == '[') {
        ++at;
        std::optional<size_t> index = read_size();
        if (!index || *index == 0 || at >= format.size() || format[at] != ']') {
            return tl::unexpected(
                fmt::format("expected the number of an argument between [ and ] at offset {}", start));
        }
        ++at;
        next = *index - 1;
    }
    if (at >= format.size()) return tl::unexpected(fmt::format("the verb at offset {} has no letter", start));
    verb.letter = format[at];
    size_t length = std::max<size_t>(decode_utf8(format, at).length, 1);
    verb.text = format.substr(start, at + length - start);
    at += length;
    if (verb.width.value_or(0) > kWidthMax || verb.precision.value_or(0) > kWidthMax) {
        return tl::unexpected(
            fmt::format("width or precision of {} is larger than {}", quote(verb.text), kWidthMax));
    }
    if (verb.letter != '%') verb.argument = next++;
    return verb;
}

std::string padded(const Verb& verb, const std::string& text, char with) {
    size_t count = count_characters(text);
    if (count >= verb.width.value_or(0)) return text;
    std::string fill(*verb.width - count, with);
    return verb.minus ? text + fill : fill + text;
}

// Text is filled with zeros too, on either side.
std::string padded_text(const Verb& verb, const std::string& text) {
    return padded(verb, text, verb.zero ? '0' : ' ');
}

// Sign, prefix, zero fill and width around the digits of a number.
std::string padded_number(const Verb& verb, bool negative, const std::string& digits,
                          const std::string& prefix = "") {
    std::string start = (negative ? "-" : verb.plus ? "+" : verb.space ? " " : "") + prefix;
    size_t count = start.size() + digits.size();
    if (verb.zero && !verb.minus && count < verb.width.value_or(0))
        return start + std::string(*verb.width - count, '0') + digits;
    return padded(verb, start + digits, ' ');
}

// A whole number in another base, by short division of its decimal digits.
std::string in_base(const Number& number, unsigned base, bool upper) {
    std::string digits = number.text();
    std::string out;
    do {
        unsigned rest = 0;
        for (char& digit : digits) {
            unsigned value = rest * 10 + static_cast<unsigned>(digit - '0');
            digit = static_cast<char>('0' + value / base);
            rest = value % base;
        }
        out += (upper ? "0123456789ABCDEF" : "0123456789abcdef")[rest];
        digits.erase(0, std::min(digits.find_first_not_of('0'), digits.size()));
    } while (!digits.empty());
    return {out.rbegin(), out.rend()};
}

Text format_integer(Verb verb, const Number& number) {
    if (!number.is_integer()) return tl::unexpected(std::string("an integer is required"));
    unsigned base = verb.letter == 'b' ? 2 : verb.letter == 'o' ? 8 : verb.letter == 'd' ? 10 : 16;
    std::string digits = base == 10 ? number.abs().text() : in_base(number.abs(), base, verb.letter == 'X');
    std::string prefix;
    if (verb.sharp && base == 16) prefix = verb.letter == 'X' ? "0X" : "0x";
    if (verb.sharp && base == 8) prefix = "0";
    if (verb.precision) {  // the least number of digits; the width is then filled with spaces
        digits.insert(0, *verb.precision - std::min(*verb.precision, digits.size()), '0');
        verb.zero = false;
    }
    return padded_number(verb, number.is_negative(), digits, prefix);
}

std::string fixed_digits(const Number& number, size_t precision) {
    std::string digits = number.abs().rounded(static_cast<int64_t>(precision)).text();
    size_t point = digits.find('.');
    size_t have = point == std::string::npos ? 0 : digits.size() - point - 1;
    if (precision > 0 && point == std::string::npos) digits += '.';
    return digits + std::string(precision - std::min(have, precision), '0');
}

Text format_float(const Verb& verb, const Number& number) {
    double magnitude = std::abs(number.to_double());
    bool upper = verb.letter == 'E' || verb.letter == 'G';
    std::string digits;
    if (verb.letter == 'f') {
        digits = fixed_digits(number, verb.precision.value_or(6));
    } else if (verb.letter == 'e' || verb.letter == 'E') {
        digits = fmt::format("{:.{}e}", magnitude, static_cast<int>(verb.precision.value_or(6)));
    } else if (verb.precision) {
        digits = fmt::format("{:.{}g}", magnitude, static_cast<int>(std::max<size_t>(*verb.precision, 1)));
    } else {
        bool plain = magnitude == 0 || (magnitude >= 1e-4 && magnitude < 1e21);
        digits = plain ? number.abs().text() : fmt::format("{}", magnitude);
    }
    return padded_number(verb, number.is_negative(), upper ? to_upper_text(digits) : digits);
}

Text format_as_is(const Verb& verb, const Value& value) {
    if (!verb.sharp && value.has_value() && value.kind() == Kind::String)
        return padded_text(verb, value.as_string());
    return padded_text(verb, json_encode(value));
}

Text format_text(const Verb& verb, const Value& value) {
    Result<Value> text = convert(value, Type::string());
    if (!text) return tl::unexpected(text.error().message());
    std::string out = text->as_string();
    if (verb.precision) out.resize(first_characters(out, *verb.precision).size());
    return padded_text(verb, verb.letter == 'q' ? json_encode(Value(out)) : out);
}

Text format_one(const Verb& verb, const Value& value) {
    if (verb.letter == 'v') return format_as_is(verb, value);
    if (value.is_null()) return tl::unexpected(std::string("null cannot be formatted"));
    if (verb.letter == 's' || verb.letter == 'q') return format_text(verb, value);
    if (verb.letter == 't') {
        Result<Value> as_bool = convert(value, Type::boolean());
        if (!as_bool) return tl::unexpected(as_bool.error().message());
        return std::string(as_bool->as_bool() ? "true" : "false");  // whatever the width
    }
    static constexpr std::string_view kNumeric = "bcdoxXeEfgG";
    if (kNumeric.find(verb.letter) == std::string_view::npos)
        return tl::unexpected(std::string("there is no such verb"));
    if ((verb.letter == 'x' || verb.letter == 'X') && value.kind() == Kind::String) {
        std::string hex;
        for (char c : value.as_string()) {
            hex += fmt::format(fmt::runtime(verb.letter == 'x' ? "{:02x}" : "{:02X}"),
                               static_cast<unsigned>(static_cast<unsigned char>(c)));
        }
        return padded_text(verb, hex);
    }
    Result<Value> as_number = convert(value, Type::number());
    if (!as_number) return tl::unexpected(as_number.error().message());
    const Number& number = as_number->as_number();
    if (verb.letter == 'c') {
        std::optional<uint64_t> point = number.to_uint64();
        if (!point || *point > 0x10FFFF)
            return tl::unexpected(std::string("a Unicode code point is required"));
        std::string out;
        append_utf8(out, static_cast<uint32_t>(*point));
        return padded_text(verb, out);
    }
    bool integral = std::string_view("bdoxX").find(verb.letter) != std::string_view::npos;
    return integral ? format_integer(verb, number) : format_float(verb, number);
}

tl::expected<std::string, CallError> format_values(const std::string& format,
                                                   const std::vector<Value>& values) {
    std::string out;
    size_t next = 0, used = 0;
    for (size_t at = 0; at < format.size();) {
        if (format[at] != '%') {
            size_t end = std::min(format.find('%', at), format.size());
            out += format.substr(at, end - at);
            at = end;
            continue;
        }
        size_t start = at;
        tl::expected<Verb, std::string> verb = read_verb(format, at, next);
        if (!verb) return argument_error(0, verb.error());
        if (verb->letter == '%') {
            out += '%';
            continue;
        }
        if (verb->argument >= values.size()) {
            return argument_error(
                0, fmt::format("{} at offset {} needs argument {}, found only {}", quote(verb->text), start,
                               verb->argument + 1, values.size()));
        }
        used = std::max(used, verb->argument + 1);
        Text text = format_one(*verb, values[verb->argument]);
        if (!text) {
            return argument_error(verb->argument + 1,
                                  fmt::format("{} at offset {} cannot format this value: {}",
                                              quote(verb->text), start, text.error()));
        }
        out += *text;
        if (out.size() > kFunctionBytesMax) return result_too_large();
    }
    if (used < values.size()) {
        return call_error(
            used == 0 ? std::string("the format string uses none of the arguments")
                      : fmt::format("the format string uses only {} of {} arguments", used, values.size()));
    }
    return out;
}

CallResult format(const Arguments& a) {
    auto text = format_values(a[0].as_string(), std::vector<Value>(a.begin() + 1, a.end()));
    if (!text) return tl::unexpected(text.error());
    return Value(std::move(*text));
}

// Once for each element of the list arguments, which must be of one length; other arguments stay the same.
CallResult format_list(const Arguments& a) {
    std::optional<size_t> rows;
    for (size_t i = 1; i < a.size(); ++i) {
        if (a[i].is_null() || !a[i].type().is_sequence()) continue;
        size_t count = a[i].as_sequence().size();
        if (rows && *rows != count) {
            return argument_error(
                i, fmt::format("all lists must have the same length: argument {} has length {}, expected {}",
                               i, count, *rows));
        }
        rows = count;
    }
    Value::Sequence out;
    size_t bytes = 0;
    for (size_t row = 0; row < rows.value_or(1); ++row) {
        std::vector<Value> values;
        for (size_t i = 1; i < a.size(); ++i) {
            bool list = !a[i].is_null() && a[i].type().is_sequence();
            values.push_back(list ? a[i].as_sequence()[row] : a[i]);
        }
        auto text = format_values(a[0].as_string(), values);
        if (!text) return call_error(fmt::format("element {} of the lists: {}", row, text.error().message));
        bytes += text->size();
        if (bytes > kFunctionBytesMax) return result_too_large();
        out.push_back(Value(std::move(*text)));
    }
    return Value::list(Type::string(), std::move(out));
}

}  // namespace

void add_format_functions(Functions& table) {
    Parameter rest = anything("args", Parameter::AllowNull);
    table["format"] = variadic({text("format")}, rest, Type::string(), format);
    table["formatlist"] = variadic({text("format")}, rest, Type::list(Type::string()), format_list);
}

}  // namespace drover::hcl
