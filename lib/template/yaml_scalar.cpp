// SPDX-License-Identifier: Apache-2.0
#include "template/yaml_scalar.h"

#include <cmath>
#include <limits>

#include <re2/re2.h>

#include "base/strings.h"
#include "template/literal.h"

namespace drover::templates {
namespace {

// Matches `word` in lowercase, capitalized or uppercase.
bool is_word(std::string_view text, std::string_view word) {
    if (to_lower(text) != word) return false;
    const auto rest = text.substr(1);
    return rest == word.substr(1) || text == to_upper(word);
}

std::optional<Value> number(const std::string& text) {
    const auto plain = replace_all(text, "_", "");
    if (const auto integer = parse_int64(plain, 0)) return Value(*integer, kInt);
    if (const auto unsigned_integer = parse_uint64(plain, 0)) return Value(*unsigned_integer);
    static const re2::RE2 kFraction(R"([-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?)");
    if (!re2::RE2::FullMatch(plain, kFraction)) return std::nullopt;
    if (const auto real = parse_float64(plain)) return Value(*real);
    return std::nullopt;
}

}  // namespace

Value plain_scalar(const std::string& text) {
    if (text.empty() || text == "~" || is_word(text, "null")) return Value::nil();
    for (const auto* word : {"y", "yes", "true", "on"})
        if (is_word(text, word)) return true;
    for (const auto* word : {"n", "no", "false", "off"})
        if (is_word(text, word)) return false;
    constexpr double kInfinity = std::numeric_limits<double>::infinity();
    if (is_word(text.substr(text[0] == '+' || text[0] == '-' ? 1 : 0), ".inf"))
        return text[0] == '-' ? -kInfinity : kInfinity;
    if (is_word(text, ".nan") || text == ".NaN") return std::numeric_limits<double>::quiet_NaN();
    constexpr std::string_view kStarts = "+-.0123456789";
    if (kStarts.find(text[0]) != kStarts.npos)
        if (auto value = number(text)) return std::move(*value);
    return text;
}

bool reads_as_text(const std::string& text) {
    // Return false for dates and base-60 numbers, so that they get quoted. Other YAML parsers would not read
    // them as strings.
    static const re2::RE2 kDate(
        R"([0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt\s]\s*[0-9]{1,2}:[0-9]{1,2}:[0-9]{1,2}(\.[0-9]+)?\s*(Z|[-+][0-9:]+)?)?)");
    static const re2::RE2 kBase60(R"([-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)");
    return plain_scalar(text).is(kText) && !re2::RE2::FullMatch(text, kDate) &&
           !re2::RE2::FullMatch(text, kBase60);
}

}  // namespace drover::templates
