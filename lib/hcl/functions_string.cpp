// SPDX-License-Identifier: Apache-2.0
// Functions over strings. Lengths and positions count characters as users see them, not bytes.
#include <set>

#include <fmt/format.h>

#include "base/regex.h"
#include "base/strings.h"
#include "base/substring.h"
#include "hcl/function_tables.h"
#include "hcl/limits.h"
#include "hcl/scanner.h"

namespace drover::hcl {

tl::unexpected<CallError> result_too_large() {
    return call_error(fmt::format("the result is too large: the limit is {} MiB", kFunctionBytesMax >> 20));
}

tl::unexpected<CallError> too_many_elements() {
    return call_error(fmt::format("the result has more than {} elements", kElementsMax));
}

std::string_view first_characters(std::string_view text, size_t count) {
    uint32_t previous = 0;
    for (size_t i = 0; i < text.size();) {
        const CodePoint point = next_code_point(text, i);
        if ((i == 0 || !joins_previous(previous, point.value)) && count-- == 0) return text.substr(0, i);
        previous = point.value;
        i += point.length;
    }
    return text;
}

size_t count_characters(std::string_view text) {
    size_t count = 0;
    for (; !text.empty(); ++count) text.remove_prefix(first_characters(text, 1).size());
    return count;
}

namespace {

size_t code_point_length(std::string_view text, size_t at) {
    return std::max<size_t>(decode_utf8(text, at).length, 1);
}

CallResult title(const Arguments& a) {
    std::string out;
    bool word_start = true;
    std::string_view text = a[0].as_string();
    for (size_t i = 0; i < text.size();) {
        const CodePoint point = next_code_point(text, i);
        std::string_view one = text.substr(i, point.length);
        out += word_start ? unicode_upper(one) : std::string(one);
        bool letter = point.value >= 0x80 || std::isalnum(static_cast<int>(point.value)) ||
                      point.value == '_';
        word_start = !letter;
        i += point.length;
    }
    return Value(std::move(out));
}

CallResult substring(const Arguments& a) {
    std::string_view text = a[0].as_string();
    std::optional<int64_t> offset = a[1].as_number().to_int64(), length = a[2].as_number().to_int64();
    if (!offset) return argument_error(1, "must be a whole number");
    if (!length) return argument_error(2, "must be a whole number");
    auto count = static_cast<int64_t>(count_characters(text));
    int64_t start = *offset < 0 ? std::max<int64_t>(count + *offset, 0) : std::min(*offset, count);
    int64_t end = *length < 0 ? count : *length > count - start ? count : start + *length;
    text.remove_prefix(first_characters(text, static_cast<size_t>(start)).size());
    return Value(std::string(first_characters(text, static_cast<size_t>(end - start))));
}

// Strips code points of `cutset` from both ends; not characters as users see them, or a line feed would stay behind a
// carriage return.
std::string trim_any(const std::string& text, const std::string& cutset) {
    std::set<std::string_view> cut;
    for (size_t i = 0; i < cutset.size(); i += code_point_length(cutset, i))
        cut.insert(std::string_view(cutset).substr(i, code_point_length(cutset, i)));
    size_t from = text.size(), to = 0;
    for (size_t i = 0, length; i < text.size(); i += length) {
        length = code_point_length(text, i);
        if (cut.contains(std::string_view(text).substr(i, length))) continue;
        from = std::min(from, i);
        to = i + length;
    }
    return from < to ? text.substr(from, to - from) : "";
}

CallResult chomp(const Arguments& a) {
    std::string out = a[0].as_string();
    out.erase(out.find_last_not_of("\r\n") + 1);
    return Value(std::move(out));
}

CallResult indent(const Arguments& a) {
    std::optional<int64_t> spaces = a[0].as_number().to_int64();
    if (!spaces || *spaces < 0 || *spaces > 10000)
        return argument_error(0, "must be a whole number from 0 to 10000");
    const std::string& text = a[1].as_string();
    auto lines = static_cast<size_t>(std::count(text.begin(), text.end(), '\n'));
    if (text.size() + lines * static_cast<size_t>(*spaces) > kFunctionBytesMax) return result_too_large();
    return Value(replace_all(text, "\n", "\n" + std::string(static_cast<size_t>(*spaces), ' ')));
}

CallResult join_texts(const Arguments& a) {
    std::vector<const std::string*> parts;
    size_t bytes = 0;
    for (size_t i = 1; i < a.size(); ++i) {
        for (const Value& element : a[i].as_sequence()) {
            if (element.is_null()) {
                return argument_error(
                    i, fmt::format("element {} is null and cannot be converted to a string", parts.size()));
            }
            parts.push_back(&element.as_string());
            bytes += element.as_string().size() + a[0].as_string().size();
        }
    }
    if (a.size() < 2) return call_error("at least one list is required");
    if (bytes > kFunctionBytesMax) return result_too_large();
    std::string out;
    for (size_t i = 0; i < parts.size(); ++i) {
        if (i > 0) out += a[0].as_string();
        out += *parts[i];
    }
    return Value(std::move(out));
}

CallResult split_text(const Arguments& a) {
    const std::string &separator = a[0].as_string(), &text = a[1].as_string();
    Value::Sequence out;
    if (separator.empty()) {
        for (size_t i = 0; i < text.size();) {
            size_t length = std::max<size_t>(decode_utf8(text, i).length, 1);
            if (out.size() == kElementsMax) return too_many_elements();
            out.push_back(Value(text.substr(i, length)));
            i += length;
        }
        return Value::list(Type::string(), std::move(out));
    }
    size_t start = 0;
    for (size_t at; (at = find_substring(text, separator, start)) != std::string::npos;
         start = at + separator.size()) {
        out.push_back(Value(text.substr(start, at - start)));
        if (out.size() == kElementsMax) return too_many_elements();
    }
    out.push_back(Value(text.substr(start)));
    return Value::list(Type::string(), std::move(out));
}

CallResult replace_text(const Arguments& a) {
    const std::string &text = a[0].as_string(), &from = a[1].as_string(), &to = a[2].as_string();
    std::string out;
    auto too_large = [&] { return out.size() > kFunctionBytesMax; };
    size_t start = 0;
    if (from.empty()) {  // between all characters, and at both ends
        for (size_t i = 0; i <= text.size() && !too_large();) {
            size_t length = i < text.size() ? std::max<size_t>(decode_utf8(text, i).length, 1) : 1;
            out += to;
            out += text.substr(i, length);
            i += length;
        }
        start = text.size();
    } else {
        for (size_t at; (at = find_substring(text, from, start)) != std::string::npos && !too_large();
             start = at + from.size()) {
            out += text.substr(start, at - start);
            out += to;
        }
    }
    if (too_large()) return result_too_large();
    return Value(out + text.substr(start));
}

CallResult replace_pattern(const Arguments& a) {
    const auto pattern = Regex::compile(a[1].as_string());
    if (!pattern) return argument_error(1, "invalid regular expression: " + pattern.error().message());
    auto out = pattern->replace(a[0].as_string(), a[2].as_string(),
                                {kFunctionBytesMax, kCostNs * static_cast<int64_t>(kEvaluationCostMax)});
    if (!out) return call_error(out.error().message());
    return Value(std::move(*out));
}

CallResult sorted(const Arguments& a) {
    Value::Sequence out = a[0].as_sequence();
    for (const Value& value : out) {
        if (value.is_null()) return argument_error(0, "cannot sort a list that contains null");
    }
    std::sort(out.begin(), out.end(),
              [](const Value& x, const Value& y) { return x.as_string() < y.as_string(); });
    return Value::list(Type::string(), std::move(out));
}

}  // namespace

CallResult reverse_text(const Arguments& a) {
    std::string_view text = a[0].as_string();
    std::string out(text);
    while (!text.empty()) {
        const std::string_view character = first_characters(text, 1);
        text.remove_prefix(character.size());
        out.replace(text.size(), character.size(), character);
    }
    return Value(std::move(out));
}

std::string to_upper_text(std::string_view text) {
    return unicode_upper(text);
}
std::string to_lower_text(std::string_view text) {
    return unicode_lower(text);
}

void add_string_functions(Functions& table) {
    Type s = Type::string();
    // Unicode's White_Space.
    static const std::string kSpaces =
        "\t\n\v\f\r \u0085\u00A0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200A"
        "\u2028\u2029\u202F\u205F\u3000";
    table["upper"] = function({text("str")}, s, [](const Arguments& a) -> CallResult {
        return Value(to_upper_text(a[0].as_string()));
    });
    table["lower"] = function({text("str")}, s, [](const Arguments& a) -> CallResult {
        return Value(to_lower_text(a[0].as_string()));
    });
    table["title"] = function({text("str")}, s, title);
    table["strlen"] = function({text("str")}, Type::number(), [](const Arguments& a) -> CallResult {
        return Value::number(static_cast<int64_t>(count_characters(a[0].as_string())));
    });
    table["substr"] = function({text("str"), number("offset"), number("length")}, s, substring);
    table["strrev"] = function({text("str")}, s, reverse_text);
    table["trim"] = function({text("str"), text("cutset")}, s, [](const Arguments& a) -> CallResult {
        return Value(trim_any(a[0].as_string(), a[1].as_string()));
    });
    table["trimspace"] = function({text("str")}, s, [](const Arguments& a) -> CallResult {
        return Value(trim_any(a[0].as_string(), kSpaces));
    });
    table["trimprefix"] = function({text("str"), text("prefix")}, s, [](const Arguments& a) -> CallResult {
        bool has = starts_with(a[0].as_string(), a[1].as_string());
        return Value(has ? a[0].as_string().substr(a[1].as_string().size()) : a[0].as_string());
    });
    table["trimsuffix"] = function({text("str"), text("suffix")}, s, [](const Arguments& a) -> CallResult {
        const std::string &all = a[0].as_string(), &suffix = a[1].as_string();
        return Value(ends_with(all, suffix) ? all.substr(0, all.size() - suffix.size()) : all);
    });
    table["chomp"] = function({text("str")}, s, chomp);
    table["indent"] = function({number("spaces"), text("str")}, s, indent);
    table["join"] = variadic({text("separator")}, texts("lists"), s, join_texts);
    table["split"] = function({text("separator"), text("str")}, Type::list(s), split_text);
    table["replace"] = function({text("str"), text("substr"), text("replace")}, s, replace_text);
    table["regex_replace"] = function({text("str"), text("pattern"), text("replace")}, s, replace_pattern);
    table["sort"] = function({texts("list")}, Type::list(s), sorted);
}

}  // namespace drover::hcl
