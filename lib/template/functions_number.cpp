// SPDX-License-Identifier: Apache-2.0
// Arithmetic template functions. For use in pipelines, the last argument is the left operand: `subtract 2 10`
// is 8.
#include <cmath>

#include <fmt/format.h>

#include "template/budget.h"
#include "template/functions.h"
#include "template/literal.h"
#include "template/print.h"

namespace drover::templates {
namespace {

[[noreturn]] void unknown_type(std::string_view function, const Value& value) {
    throw Failure{fmt::format("{}: unknown type for {} ({})", function, printf("%q", {&value, 1}),
                              value.exists() ? value.type().name : "<nil>")};
}

// Applies `float_op` to the two arguments if either is a float, and otherwise `integer_op`. An integer result
// is unsigned only if both arguments are.
template <class Whole, class Real>
Value calculate(std::string_view function, Call& c, Whole integer_op, Real float_op) {
    const auto &b = c[0], &a = c[1];
    if (!is_number(a)) unknown_type(function, a);
    if (!is_number(b)) unknown_type(function, b);
    if (a.kind() == Kind::Float || b.kind() == Kind::Float) return float_op(as_float(a), as_float(b));
    const auto x = static_cast<uint64_t>(as_int64(a)), y = static_cast<uint64_t>(as_int64(b));
    const bool is_unsigned = a.kind() == Kind::Uint && b.kind() == Kind::Uint;
    const uint64_t result = integer_op(x, y, is_unsigned);
    return is_unsigned ? Value(result) : Value(static_cast<int64_t>(result));
}

// Returns a / b, or a % b if `remainder` is set. The operands are treated as int64_t unless `is_unsigned` is
// set.
uint64_t divided(uint64_t a, uint64_t b, bool is_unsigned, bool remainder) {
    if (b == 0) throw Failure{"runtime error: integer divide by zero"};
    if (is_unsigned) return remainder ? a % b : a / b;
    const auto x = static_cast<int64_t>(a), y = static_cast<int64_t>(b);
    if (y == -1) return remainder ? 0 : 0 - a;  // INT64_MIN / -1 would trap
    return static_cast<uint64_t>(remainder ? x % y : x / y);
}

template <bool kMaximum>
Value extreme(Call& c) {
    return calculate(
        kMaximum ? "maximum" : "minimum", c,
        [](uint64_t a, uint64_t b, bool is_unsigned) {
            const bool less = is_unsigned ? a < b : static_cast<int64_t>(a) < static_cast<int64_t>(b);
            return less != kMaximum ? a : b;
        },
        [](double a, double b) { return kMaximum ? std::fmax(a, b) : std::fmin(a, b); });
}

int64_t bound(const Value& value) {
    if (is_integer(value)) return as_int64(value);
    if (value.kind() != Kind::Text)
        throw Failure{fmt::format("loop: bad argument type: {}", value.type().name)};
    if (value.text().empty()) return 0;
    const auto number = parse_int64(value.text(), 10);
    if (!number)
        throw Failure{
            fmt::format("parseInt: strconv.ParseInt: parsing {}: invalid syntax", go_quoted(value.text()))};
    return *number;
}

constexpr Type kLoop{.kind = Kind::List, .name = "<-chan int64", .element = &kInt64};

Value loop(Call& c) {
    if (c.size() != 1 && c.size() != 2)
        throw Failure{fmt::format("loop: wrong number of arguments, expected 1 or 2, but got {}", c.size())};
    const auto from = c.size() == 2 ? bound(c[0]) : 0, to = bound(c[c.size() - 1]);
    List out;
    if (from < to) {
        const auto count = static_cast<uint64_t>(to) - static_cast<uint64_t>(from);
        require_items(count);
        out.reserve(count);
    }
    for (auto i = from; i < to; ++i) out.emplace_back(i);
    return {std::move(out), kLoop};
}

constexpr Function kNumberFunctions[] = {
    {"add", "vv",
     [](Call& c) {
         return calculate(
             "add", c, [](auto a, auto b, bool) { return a + b; }, [](auto a, auto b) { return a + b; });
     }},
    {"subtract", "vv",
     [](Call& c) {
         return calculate(
             "subtract", c, [](auto a, auto b, bool) { return a - b; }, [](auto a, auto b) { return a - b; });
     }},
    {"multiply", "vv",
     [](Call& c) {
         return calculate(
             "multiply", c, [](auto a, auto b, bool) { return a * b; }, [](auto a, auto b) { return a * b; });
     }},
    {"divide", "vv",
     [](Call& c) {
         return calculate(
             "divide", c, [](auto a, auto b, bool is_unsigned) { return divided(a, b, is_unsigned, false); },
             [](auto a, auto b) { return a / b; });
     }},
    {"modulo", "vv",
     [](Call& c) {
         for (const auto i : {1, 0})
             if (!is_integer(c[i])) unknown_type("modulo", c[i]);
         return calculate(
             "modulo", c, [](auto a, auto b, bool is_unsigned) { return divided(a, b, is_unsigned, true); },
             [](auto, auto) { return 0.0; });
     }},
    {"minimum", "vv", extreme<false>},
    {"maximum", "vv", extreme<true>},
    {"loop", "v*", loop},
};

}  // namespace

FunctionTable number_functions() {
    return kNumberFunctions;
}

}  // namespace drover::templates
