// SPDX-License-Identifier: Apache-2.0
// String template functions. The input is the last argument, for use in pipelines.
#include <fmt/format.h>

#include "base/strings.h"
#include "base/substring.h"
#include "base/unicode.h"
#include "template/budget.h"
#include "template/functions.h"
#include "template/limits.h"
#include "template/text.h"

namespace drover::templates {
namespace {

Value split_to_map(Call& c) {
    Map out;
    for (const auto& part : split_text(trim_space(c.text(2)), c.text(0))) {
        require_items(out.size());
        const auto at = c.text(1).empty() ? std::string::npos : find_substring(part, c.text(1));
        if (at != std::string::npos)
            out.insert_or_assign(Value(part.substr(0, at)), Value(part.substr(at + c.text(1).size())));
    }
    return {std::move(out), kTextMap};
}

Value split_list(Call& c) {
    const auto text = trim_space(c.text(1));
    if (text.empty()) return {List(), kTextList};
    return split_text(text, c.text(0));
}

Value join_list(Call& c) {
    std::string out;
    for (const auto& item : c[1].items()) {
        if (&item != c[1].items().data()) append_text(out, c.text(0));
        append_text(out, item.text());
    }
    return out;
}

Value without_prefix(Call& c) {
    return c.text(1).substr(starts_with(c.text(1), c.text(0)) ? c.text(0).size() : 0);
}

Value without_suffix(Call& c) {
    return c.text(1).substr(0, c.text(1).size() - (ends_with(c.text(1), c.text(0)) ? c.text(0).size() : 0));
}

Value title(Call& c) {
    std::string out;
    const std::string_view text = c.text(0);
    bool start = true;
    for (size_t i = 0; i < text.size();) {
        const auto point = next_code_point(text, i);
        append_utf8(out, start ? upper_case(point.value) : point.value);
        // Any punctuation except an apostrophe or underscore ends a word.
        start =
            !(is_letter(point.value) || is_digit(point.value) || point.value == '_' || point.value == '\'');
        i += point.length;
    }
    return out;
}

// True if `one` is a substring of the string `all`, or an element of the list `all`.
bool holds(const Value& all, const Value& one) {
    tick();
    if (all.kind() == Kind::Text)
        return one.type().name == all.type().name &&
               find_substring(all.text(), one.text()) != std::string::npos;
    if (all.kind() != Kind::List) return false;
    return std::any_of(all.items().begin(), all.items().end(), [&](const Value& item) {
        tick();
        if (item.kind() != one.kind() || item.is_nil()) return false;
        if (item.kind() == Kind::Int) return item.integer() == one.integer();
        if (item.kind() == Kind::Float) return item.real() == one.real();
        return item.kind() == Kind::Text && item.type().name == one.type().name && item.text() == one.text();
    });
}

template <bool kAll, bool kHeld>
Value holds_each(Call& c) {
    for (const auto& wanted : c[0].items())
        if (holds(c[1], wanted) != (kAll == kHeld)) return !kAll;
    return kAll;
}

constexpr Function kTextFunctions[] = {
    {"split", "ss", split_list},
    {"splitToMap", "sss", split_to_map},
    {"join", "sS", join_list},
    {"replaceAll", "sss", [](Call& c) -> Value { return replace_text(c.text(2), c.text(0), c.text(1), -1); }},
    {"regexReplaceAll", "sss",
     [](Call& c) -> Value { return value_of(regex(c.text(0)).replace(c.text(2), c.text(1), kRegexLimits)); }},
    {"regexMatch", "ss", [](Call& c) -> Value { return value_of(regex(c.text(0)).matches(c.text(1))); }},
    {"trim", "ss", [](Call& c) -> Value { return trim_any(c.text(1), c.text(0), Ends::Both); }},
    {"trimSpace", "s", [](Call& c) -> Value { return trim_space(c.text(0)); }},
    {"trimPrefix", "ss", without_prefix},
    {"sprig_trimPrefix", "ss", without_prefix},
    {"trimSuffix", "ss", without_suffix},
    {"sprig_trimSuffix", "ss", without_suffix},
    {"toLower", "s", [](Call& c) -> Value { return unicode_lower(c.text(0)); }},
    {"toUpper", "s", [](Call& c) -> Value { return unicode_upper(c.text(0)); }},
    {"toTitle", "s", title},
    {"sprig_title", "s", title},
    {"indent", "is",
     [](Call& c) -> Value {
         if (c.integer(0) < 0) throw Failure{"indent value must be a positive integer"};
         return indented(c.text(1), c.integer(0), EmptyLines::Bare);
     }},
    {"contains", "vv", [](Call& c) -> Value { return holds(c[1], c[0]); }},
    {"in", "vv", [](Call& c) -> Value { return holds(c[0], c[1]); }},
    {"containsAll", "Lv", holds_each<true, true>},
    {"containsAny", "Lv", holds_each<false, true>},
    {"containsNone", "Lv", holds_each<true, false>},
    {"containsNotAll", "Lv", holds_each<false, false>},
};

}  // namespace

FunctionTable text_functions() {
    return kTextFunctions;
}

}  // namespace drover::templates
