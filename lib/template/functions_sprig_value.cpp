// SPDX-License-Identifier: Apache-2.0
// sprig's functions over any values: defaults, kinds, numbers, JSON, encodings, times, versions.
#include <cmath>

#include <fmt/format.h>

#include "base/clock.h"
#include "base/strings.h"
#include "template/functions.h"
#include "template/go_time.h"
#include "template/json.h"
#include "template/literal.h"
#include "template/print.h"
#include "template/semver.h"
#include "template/sprig.h"
#include "template/text.h"

namespace drover::templates {
namespace {

// ---- defaults and kinds

Value default_value(Call& c) {
    return c.size() < 2 || sprig_empty(c[1]) ? c[0] : c[1];
}

Value coalesce(Call& c) {
    for (const auto& value : c.args)
        if (!sprig_empty(value)) return value;
    return {};
}

template <bool kAll>
Value filled(Call& c) {
    for (const auto& value : c.args)
        if (sprig_empty(value) == kAll) return !kAll;
    return kAll;
}

std::string type_name(const Value& value) {
    return value.exists() ? std::string(value.type().name) : "<nil>";
}

std::string kind_name(const Value& value) {
    if (!value.exists()) return "invalid";
    switch (value.kind()) {
        case Kind::List:
            return starts_with(value.type().name, "<-chan") ? "chan" : "slice";
        case Kind::Map:
            return "map";
        case Kind::Struct:
            return value.type().pointer ? "ptr" : "struct";
        case Kind::Text:
            return "string";
        default:
            return value.is(kTime) ? "struct" : type_name(value);
    }
}

// ---- numbers

template <class Operation>
Value folded(Call& c, int64_t start, Operation operation) {
    for (const auto& value : c.args) start = operation(start, sprig_int(value));
    return start;
}

template <class Operation>
Value folded_from_first(Call& c, Operation operation) {
    auto out = sprig_int(c[0]);
    for (const auto& value : c.from(1)) out = operation(out, sprig_int(value));
    return out;
}

// Approximates sprig's decimal arithmetic with extended precision, so that 0.1 + 0.2 is 0.3.
long double decimal(const Value& value) {
    return std::strtold(shortest(sprig_float(value), 'g').c_str(), nullptr);
}

template <class Operation>
Value folded_decimals(Call& c, Operation operation) {
    auto out = decimal(c[0]);
    for (const auto& value : c.from(1)) out = operation(out, decimal(value));
    return static_cast<double>(out);
}

// Rounds to 16 decimal places, as sprig's decimal division does.
long double quotient(long double a, long double b) {
    constexpr long double kPlaces = 1e16L;
    if (b == 0) throw Failure{"decimal division by 0"};
    return std::fabs(a / b) < 1000 ? std::round(a / b * kPlaces) / kPlaces : a / b;
}

int64_t wrapping(uint64_t value) {
    return static_cast<int64_t>(value);
}

template <bool kRemainder>
Value divide(Call& c) {
    const auto a = sprig_int(c[0]), b = sprig_int(c[1]);
    if (b == 0) throw Failure{"runtime error: integer divide by zero"};
    if (b == -1) return kRemainder ? int64_t{0} : wrapping(0 - static_cast<uint64_t>(a));
    return kRemainder ? a % b : a / b;
}

Value round(Call& c) {
    const double on = c.size() > 2 ? c[2].real() : 0.5,
                 scale = std::pow(10, static_cast<double>(c.integer(1)));
    const double scaled = scale * sprig_float(c[0]);
    double whole = 0;
    const double fraction = std::modf(scaled, &whole);
    return (fraction >= on ? std::ceil(scaled) : std::floor(scaled)) / scale;
}

// ---- encodings

constexpr std::string_view kBase32 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

std::string base32(std::string_view bytes) {
    std::string out;
    for (size_t from = 0; from < bytes.size(); from += 5) {
        uint64_t group = 0;
        const auto count = std::min<size_t>(5, bytes.size() - from);
        for (size_t i = 0; i < 5; ++i)
            group = group << 8 | (i < count ? static_cast<unsigned char>(bytes[from + i]) : 0);
        const size_t digits = (count * 8 + 4) / 5;
        for (size_t i = 0; i < 8; ++i) out += i < digits ? kBase32[group >> (35 - 5 * i) & 31] : '=';
    }
    return out;
}

// Decodes base32. As in sprig, invalid input does not fail: the result is the error message.
Value from_base32(Call& c) {
    std::string out;
    uint32_t bits = 0;
    int count = 0;
    const auto& text = c.text(0);
    const auto end = std::min(text.find('='), text.size());
    for (size_t i = 0; i < end; ++i) {
        const auto digit = kBase32.find(text[i]);
        if (digit == kBase32.npos) return fmt::format("illegal base32 data at input byte {}", i);
        bits = bits << 5 | static_cast<uint32_t>(digit);
        count += 5;
        if (count < 8) continue;
        count -= 8;
        out += static_cast<char>(bits >> count);
    }
    return text.size() % 8 == 0 ? out : fmt::format("illegal base32 data at input byte {}", text.size());
}

Value from_base64(Call& c) {
    const auto bytes = base64_decode(replace_all(c.text(0), "\n", ""));
    return bytes ? *bytes : fmt::format("illegal base64 data at input byte {}", c.text(0).size() / 4 * 4);
}

std::string adler32(std::string_view text) {
    uint32_t a = 1, b = 0;
    for (const char c : text) {
        a = (a + static_cast<unsigned char>(c)) % 65521;
        b = (b + a) % 65521;
    }
    return std::to_string(b << 16 | a);
}

constexpr JsonStyle kSprigPretty{.indent = "  "};
constexpr JsonStyle kSprigRaw{.indent = "", .escape_html = false};

template <bool kMust>
Value from_json(Call& c) {
    try {
        return parse_json(c.text(0));
    } catch (const Failure&) {
        if (kMust) throw;
        return {};
    }
}

template <const JsonStyle* kStyle, bool kMust>
Value as_json(Call& c) {
    try {
        return to_json(c[0], *kStyle);
    } catch (const Failure&) {
        if (kMust) throw;
        return "";
    }
}
constexpr JsonStyle kSprigPlain{};

// ---- times

Value ago(Call& c) {
    const auto now = c.run.sources->now();
    const auto then = c[0].is(kTime) || c[0].is(kTimestamp) ? time_of(c[0])
                      : is_integer(c[0])                    ? as_int64(c[0]) * kSecond
                                                            : now;
    const auto gone = now - then;
    return format_duration((gone + (gone < 0 ? -kSecond : kSecond) / 2) / kSecond * kSecond);
}

Value duration_of_seconds(Call& c) {
    const auto seconds = c[0].is(kInt64)             ? as_int64(c[0])
                         : c[0].kind() == Kind::Text ? parse_int64(c[0].text(), 10).value_or(0)
                                                     : 0;
    return format_duration(wrapping(static_cast<uint64_t>(seconds) * kSecond));
}

// Truncates to the largest unit: 2h10m5s becomes 2h.
Value duration_round(Call& c) {
    int64_t left = 0;
    if (c[0].is(kTime))
        left = c.run.sources->now() - as_int64(c[0]);
    else if (c[0].is(kInt64))
        left = as_int64(c[0]);
    else if (c[0].kind() == Kind::Text)
        left = parse_duration(c[0].text()).value_or(0);
    const bool negative = left < 0;
    const auto size = negative ? 0 - static_cast<uint64_t>(left) : static_cast<uint64_t>(left);
    struct Unit {
        int64_t ns;
        std::string_view name;
    };
    constexpr Unit kUnits[] = {{365 * 24 * kHour, "y"}, {30 * 24 * kHour, "mo"},
                               {24 * kHour, "d"},       {kHour, "h"},
                               {kMinute, "m"},          {kSecond, "s"}};
    for (const auto& unit : kUnits)
        if (size > static_cast<uint64_t>(unit.ns))
            return fmt::format("{}{}", size / static_cast<uint64_t>(unit.ns), unit.name);
    return "0s";
}

template <bool kMust>
Value to_date(Call& c) {
    if (const auto time = parse_time(c.text(1), c.text(0))) return {*time, kTime};
    if (!kMust) return {int64_t{0}, kTime};
    throw Failure{
        fmt::format("parsing time {} as {}: cannot parse", go_quoted(c.text(1)), go_quoted(c.text(0)))};
}

Value date_modify(Call& c) {
    const auto by = parse_duration(c.text(0));
    if (!by) throw Failure{fmt::format("time: invalid duration {}", go_quoted(c.text(0)))};
    return {time_of(c[1]) + *by, kTime};
}

constexpr Function kSprigValues[] = {
    {"sprig_default", "vv*", default_value},
    {"sprig_empty", "v", [](Call& c) -> Value { return sprig_empty(c[0]); }},
    {"sprig_coalesce", "v*", coalesce},
    {"sprig_all", "v*", filled<true>},
    {"sprig_any", "v*", filled<false>},
    {"sprig_ternary", "vvb", [](Call& c) { return c[2].boolean() ? c[0] : c[1]; }},
    {"sprig_fail", "s", [](Call& c) -> Value { throw Failure{c.text(0)}; }},
    {"sprig_typeOf", "v", [](Call& c) -> Value { return type_name(c[0]); }},
    {"sprig_typeIs", "sv", [](Call& c) -> Value { return c.text(0) == type_name(c[1]); }},
    {"sprig_typeIsLike", "sv",
     [](Call& c) -> Value { return c.text(0) == type_name(c[1]) || "*" + c.text(0) == type_name(c[1]); }},
    {"sprig_kindOf", "v", [](Call& c) -> Value { return kind_name(c[0]); }},
    {"sprig_kindIs", "sv", [](Call& c) -> Value { return c.text(0) == kind_name(c[1]); }},
    {"sprig_deepEqual", "vv", [](Call& c) -> Value { return deep_equal(c[0], c[1]); }},

    {"sprig_add", "v*",
     [](Call& c) { return folded(c, 0, [](auto a, auto b) { return wrapping(uint64_t(a) + b); }); }},
    {"sprig_add1", "v", [](Call& c) -> Value { return wrapping(uint64_t(sprig_int(c[0])) + 1); }},
    {"sprig_sub", "vv",
     [](Call& c) -> Value { return wrapping(uint64_t(sprig_int(c[0])) - uint64_t(sprig_int(c[1]))); }},
    {"sprig_mul", "vv*",
     [](Call& c) {
         return folded_from_first(c, [](auto a, auto b) { return wrapping(uint64_t(a) * uint64_t(b)); });
     }},
    {"sprig_div", "vv", divide<false>},
    {"sprig_mod", "vv", divide<true>},
    {"sprig_max", "vv*",
     [](Call& c) { return folded_from_first(c, [](auto a, auto b) { return std::max(a, b); }); }},
    {"sprig_biggest", "vv*",
     [](Call& c) { return folded_from_first(c, [](auto a, auto b) { return std::max(a, b); }); }},
    {"sprig_min", "vv*",
     [](Call& c) { return folded_from_first(c, [](auto a, auto b) { return std::min(a, b); }); }},
    {"sprig_addf", "v*",
     [](Call& c) -> Value {
         return c.size() == 0 ? Value(0.0) : folded_decimals(c, [](auto a, auto b) { return a + b; });
     }},
    {"sprig_add1f", "v", [](Call& c) -> Value { return static_cast<double>(decimal(c[0]) + 1); }},
    {"sprig_subf", "vv*", [](Call& c) { return folded_decimals(c, [](auto a, auto b) { return a - b; }); }},
    {"sprig_mulf", "vv*", [](Call& c) { return folded_decimals(c, [](auto a, auto b) { return a * b; }); }},
    {"sprig_divf", "vv*", [](Call& c) { return folded_decimals(c, quotient); }},
    {"sprig_maxf", "vv*",
     [](Call& c) { return folded_decimals(c, [](auto a, auto b) { return std::max(a, b); }); }},
    {"sprig_minf", "vv*",
     [](Call& c) { return folded_decimals(c, [](auto a, auto b) { return std::min(a, b); }); }},
    {"sprig_ceil", "v", [](Call& c) -> Value { return std::ceil(sprig_float(c[0])); }},
    {"sprig_floor", "v", [](Call& c) -> Value { return std::floor(sprig_float(c[0])); }},
    {"sprig_round", "vif*", round},
    {"sprig_int", "v",
     [](Call& c) -> Value {
         return {sprig_int(c[0]), kInt};
     }},
    {"sprig_int64", "v", [](Call& c) -> Value { return sprig_int(c[0]); }},
    {"sprig_float64", "v", [](Call& c) -> Value { return sprig_float(c[0]); }},
    {"sprig_atoi", "s",
     [](Call& c) -> Value {
         return {parse_int64(c.text(0), 10).value_or(0), kInt};
     }},
    {"sprig_toDecimal", "v", [](Call& c) -> Value { return parse_int64(plain_text(c[0]), 8).value_or(0); }},

    {"sprig_fromJson", "s", from_json<false>},
    {"sprig_mustFromJson", "s", from_json<true>},
    {"sprig_toJson", "v", as_json<&kSprigPlain, false>},
    {"sprig_mustToJson", "v", as_json<&kSprigPlain, true>},
    {"sprig_toPrettyJson", "v", as_json<&kSprigPretty, false>},
    {"sprig_mustToPrettyJson", "v", as_json<&kSprigPretty, true>},
    {"sprig_toRawJson", "v", as_json<&kSprigRaw, true>},
    {"sprig_mustToRawJson", "v", as_json<&kSprigRaw, true>},
    {"sprig_b64enc", "s", [](Call& c) -> Value { return base64_encode(c.text(0)); }},
    {"sprig_b64dec", "s", from_base64},
    {"sprig_b32enc", "s", [](Call& c) -> Value { return base32(c.text(0)); }},
    {"sprig_b32dec", "s", from_base32},
    {"sprig_sha1sum", "s", [](Call& c) -> Value { return hex_digest("sha1", c.text(0)); }},
    {"sprig_sha256sum", "s", [](Call& c) -> Value { return hex_digest("sha256", c.text(0)); }},
    {"sprig_sha512sum", "s", [](Call& c) -> Value { return hex_digest("sha512", c.text(0)); }},
    {"sprig_adler32sum", "s", [](Call& c) -> Value { return adler32(c.text(0)); }},

    {"sprig_ago", "v", ago},
    {"sprig_duration", "v", duration_of_seconds},
    {"sprig_durationRound", "v", duration_round},
    {"sprig_toDate", "ss", to_date<false>},
    {"sprig_mustToDate", "ss", to_date<true>},
    {"sprig_unixEpoch", "v", [](Call& c) -> Value { return std::to_string(time_of(c[0]) / kSecond); }},
    {"sprig_mustDateModify", "sv", date_modify},
    {"sprig_must_date_modify", "sv", date_modify},

    {"sprig_semver", "s", [](Call& c) { return parse_semver(c.text(0)); }},
    {"sprig_semverCompare", "ss", [](Call& c) -> Value { return semver_matches(c.text(1), c.text(0)); }},
};

}  // namespace

FunctionTable sprig_value_functions() {
    return kSprigValues;
}

}  // namespace drover::templates
