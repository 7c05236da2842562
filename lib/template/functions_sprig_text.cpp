// SPDX-License-Identifier: Apache-2.0
// sprig's string functions, with consul-template's `sprig_` prefix.
#include <fmt/format.h>

#include "base/strings.h"
#include "base/substring.h"
#include "base/unicode.h"
#include "template/budget.h"
#include "template/functions.h"
#include "template/limits.h"
#include "template/print.h"
#include "template/sprig.h"
#include "template/text.h"

namespace drover::templates {
namespace {

Value substring(Call& c) {
    const auto& text = c.text(2);
    const auto size = static_cast<int64_t>(text.size());
    const auto from = std::max<int64_t>(c.integer(0), 0);
    const auto to = c.integer(0) >= 0 && (c.integer(1) < 0 || c.integer(1) > size) ? size : c.integer(1);
    if (from > to || to > size || to < 0)
        throw Failure{fmt::format("runtime error: slice bounds out of range [{}:{}]", from, to)};
    return text.substr(static_cast<size_t>(from), static_cast<size_t>(to - from));
}

Value truncate(Call& c) {
    const auto& text = c.text(1);
    const auto size = static_cast<int64_t>(text.size()), count = c.integer(0);
    if (count < 0 && size + count > 0) return text.substr(static_cast<size_t>(size + count));
    return count >= 0 && size > count ? text.substr(0, static_cast<size_t>(count)) : text;
}

// Shortens a string to `width`, starting at `offset`, with "..." for each omitted end.
std::string abbreviated(const std::string& text, int64_t offset, int64_t width) {
    const auto size = static_cast<int64_t>(text.size());
    if (size <= width) return text;
    const auto kept = width - 3;
    offset = std::min(std::min(offset, size), std::max<int64_t>(size - kept, 0));
    if (offset <= 4) return text.substr(0, static_cast<size_t>(kept)) + "...";
    if (offset + kept < size) return "..." + abbreviated(text.substr(static_cast<size_t>(offset)), 0, kept);
    return "..." + text.substr(static_cast<size_t>(size - kept));
}

Value abbreviate_both(Call& c) {
    const auto left = c.integer(0), right = c.integer(1);
    return right < 4 || (left > 0 && right < 7) ? c.text(2) : abbreviated(c.text(2), left, right);
}

// Wraps at spaces to lines of `wanted` bytes. Splits longer words only if `cut` is set.
std::string wrapped(std::string_view text, int64_t wanted, std::string_view line_end, bool cut) {
    const auto width = static_cast<size_t>(std::max<int64_t>(wanted, 1));
    std::string out;
    size_t at = 0;
    while (text.size() - at > width) {
        if (text[at] == ' ') {
            ++at;
            continue;
        }
        auto blank = text.substr(at, width + 1).rfind(' ');
        if (blank == text.npos && cut) {
            append_text(out += text.substr(at, width), line_end);
            at += width;
            continue;
        }
        if (blank == text.npos) blank = text.find(' ', at + width) - at;
        if (blank > text.size()) break;
        append_text(out += text.substr(at, blank), line_end);
        at += blank + 1;
    }
    return out + std::string(text.substr(at));
}

template <class Map>
std::string each_character(std::string_view text, Map map) {
    std::string out;
    uint32_t before = ' ';
    for (size_t i = 0; i < text.size();) {
        const auto point = next_code_point(text, i);
        append_utf8(out, map(point.value, before));
        before = point.value;
        i += point.length;
    }
    return out;
}

bool is_upper(uint32_t c) {
    return lower_case(c) != c;
}

std::string swapped(std::string_view text) {
    return each_character(text,
                          [](uint32_t c, uint32_t) { return is_upper(c) ? lower_case(c) : upper_case(c); });
}

std::string initials(std::string_view text) {
    std::string out;
    each_character(text, [&](uint32_t c, uint32_t before) {
        if (is_white_space(before) && !is_white_space(c)) append_utf8(out, c);
        return c;
    });
    return out;
}

std::vector<uint32_t> characters_of(std::string_view text) {
    std::vector<uint32_t> all;
    each_character(text, [&](uint32_t c, uint32_t) { return all.push_back(c), c; });
    return all;
}

bool joins_words(uint32_t c) {
    return c == '_' || c == '-' || is_white_space(c);
}

// Converts text to lowercase words joined by `separator`: "HTTPServer 2nd" becomes "http_server_2nd". A new
// word starts at:
// - an uppercase letter that follows a lowercase letter or a digit
// - the last of several uppercase letters, if a lowercase letter follows
// - digits that are followed by a lowercase letter
std::string separated(std::string_view text, char separator) {
    const auto all = characters_of(text);
    auto small = [&](size_t i) { return i < all.size() && is_letter(all[i]) && !is_upper(all[i]); };
    size_t behind = 0;  // index of the first non-digit at or after position i
    std::string out;
    for (size_t i = 0; i < all.size(); ++i) {
        if (joins_words(all[i])) {
            out += separator;
            continue;
        }
        behind = std::max(behind, i);
        while (behind < all.size() && is_digit(all[behind])) ++behind;
        const bool word = i > 0 && (is_upper(all[i]) ? small(i - 1) || is_digit(all[i - 1]) ||
                                                           (is_upper(all[i - 1]) && small(i + 1))
                                                     : behind > i && is_letter(all[i - 1]) && small(behind));
        if (word) out += separator;
        append_utf8(out, lower_case(all[i]));
    }
    return out;
}

// Converts text to camel case: "HTTP_server" becomes "HttpServer". If several separators stand between two
// words, only the last one is removed.
std::string camel(std::string_view text) {
    const auto all = characters_of(text);
    std::string out;
    bool start = true, any_word = false, capitals = false;
    for (size_t i = 0; i < all.size(); ++i) {
        const auto c = all[i];
        if (joins_words(c)) {
            const bool before_word = i + 1 < all.size() && !joins_words(all[i + 1]);
            if (!before_word || !any_word) append_utf8(out, c);
            start = true;
            continue;
        }
        append_utf8(out, start ? upper_case(c) : capitals && is_upper(c) ? lower_case(c) : c);
        capitals = (start || capitals) && is_upper(c);
        start = false;
        any_word = true;
    }
    return out;
}

template <char kQuote>
Value quoted_all(Call& c) {
    std::string out;
    for (const auto& value : c.args) {
        if (!value.exists()) continue;
        if (!out.empty()) out += ' ';
        append_text(out, kQuote == '"' ? go_quoted(sprig_text(value)) : "'" + plain_text(value) + "'");
    }
    return out;
}

Value concatenated(Call& c) {
    std::string out;
    for (const auto& value : c.args)
        if (value.exists()) append_text(out, plain_text(value) + " ");
    return trim_space(out);
}

Value indent_all(Call& c) {
    return indented(c.text(1), std::max<int64_t>(c.integer(0), 0), EmptyLines::Indented);
}

// ---- regular expressions

Value find_all(Call& c) {
    const auto pattern = regex(c.text(0));
    std::vector<std::string> out;
    for (const auto& span : value_of(pattern.find(c.text(1), c.integer(2), kRegexLimits))) {
        out.push_back(c.text(1).substr(span.from, span.to - span.from));
    }
    return out;
}

Value find_one(Call& c) {
    const auto found = value_of(regex(c.text(0)).find(c.text(1), 1, kRegexLimits));
    return found.empty() ? "" : c.text(1).substr(found[0].from, found[0].to - found[0].from);
}

Value split_by(Call& c) {
    const auto &text = c.text(1), &pattern = c.text(0);
    const auto count = c.integer(2);
    if (count == 0) return Value::nil(kTextList);
    if (!pattern.empty() && text.empty()) return std::vector<std::string>{""};
    std::vector<std::string> out;
    size_t from = 0, last = 0;
    for (const auto& span : value_of(regex(pattern).find(text, count, kRegexLimits))) {
        if (count > 0 && static_cast<int64_t>(out.size()) == count - 1) break;
        last = span.from;
        if (span.to != 0) out.push_back(text.substr(from, span.from - from));
        from = span.to;
    }
    if (last != text.size() || out.empty()) out.push_back(text.substr(from));
    return out;
}

template <Result<std::string> (Regex::*kReplace)(std::string_view, std::string_view, const Regex::Limits&)
              const>
Value replace_by(Call& c) {
    return value_of((regex(c.text(0)).*kReplace)(c.text(1), c.text(2), kRegexLimits));
}

Value untitle_words(Call& c) {
    return each_character(
        c.text(0), [](uint32_t ch, uint32_t before) { return is_white_space(before) ? lower_case(ch) : ch; });
}

constexpr Function kSprigText[] = {
    {"sprig_hello", "", [](Call&) -> Value { return "Hello!"; }},
    {"sprig_trim", "s", [](Call& c) -> Value { return trim_space(c.text(0)); }},
    {"sprig_trimAll", "ss", [](Call& c) -> Value { return trim_any(c.text(1), c.text(0), Ends::Both); }},
    {"sprig_trimall", "ss", [](Call& c) -> Value { return trim_any(c.text(1), c.text(0), Ends::Both); }},
    {"sprig_upper", "s", [](Call& c) -> Value { return unicode_upper(c.text(0)); }},
    {"sprig_lower", "s", [](Call& c) -> Value { return unicode_lower(c.text(0)); }},
    {"sprig_untitle", "s", untitle_words},
    {"sprig_repeat", "is", [](Call& c) -> Value { return repeated(c.text(1), c.integer(0)); }},
    {"sprig_substr", "iis", substring},
    {"sprig_nospace", "s",
     [](Call& c) -> Value {
         std::string out;
         each_character(c.text(0), [&](uint32_t ch, uint32_t) {
             if (!is_white_space(ch)) append_utf8(out, ch);
             return ch;
         });
         return out;
     }},
    {"sprig_trunc", "is", truncate},
    {"sprig_abbrev", "is",
     [](Call& c) -> Value { return c.integer(0) < 4 ? c.text(1) : abbreviated(c.text(1), 0, c.integer(0)); }},
    {"sprig_abbrevboth", "iis", abbreviate_both},
    {"sprig_initials", "s", [](Call& c) -> Value { return initials(c.text(0)); }},
    {"sprig_wrap", "is", [](Call& c) -> Value { return wrapped(c.text(1), c.integer(0), "\n", false); }},
    {"sprig_wrapWith", "iss",
     [](Call& c) -> Value { return wrapped(c.text(2), c.integer(0), c.text(1), true); }},
    {"sprig_contains", "ss",
     [](Call& c) -> Value { return find_substring(c.text(1), c.text(0)) != std::string::npos; }},
    {"sprig_hasPrefix", "ss", [](Call& c) -> Value { return starts_with(c.text(1), c.text(0)); }},
    {"sprig_hasSuffix", "ss", [](Call& c) -> Value { return ends_with(c.text(1), c.text(0)); }},
    {"sprig_quote", "v*", quoted_all<'"'>},
    {"sprig_squote", "v*", quoted_all<'\''>},
    {"sprig_cat", "v*", concatenated},
    {"sprig_indent", "is", indent_all},
    {"sprig_nindent", "is", [](Call& c) -> Value { return "\n" + indent_all(c).text(); }},
    {"sprig_replace", "sss",
     [](Call& c) -> Value { return replace_text(c.text(2), c.text(0), c.text(1), -1); }},
    {"sprig_plural", "ssi", [](Call& c) -> Value { return c.integer(2) == 1 ? c[0] : c[1]; }},
    {"sprig_snakecase", "s", [](Call& c) -> Value { return separated(c.text(0), '_'); }},
    {"sprig_kebabcase", "s", [](Call& c) -> Value { return separated(c.text(0), '-'); }},
    {"sprig_camelcase", "s", [](Call& c) -> Value { return camel(c.text(0)); }},
    {"sprig_swapcase", "s", [](Call& c) -> Value { return swapped(c.text(0)); }},
    {"sprig_toString", "v", [](Call& c) -> Value { return sprig_text(c[0]); }},
    {"sprig_toStrings", "v", [](Call& c) -> Value { return sprig_texts(c[0]); }},
    {"sprig_regexMatch", "ss",
     [](Call& c) -> Value { return value_of(regex(c.text(0)).matches(c.text(1))); }},
    {"sprig_mustRegexMatch", "ss",
     [](Call& c) -> Value { return value_of(regex(c.text(0)).matches(c.text(1))); }},
    {"sprig_regexFind", "ss", find_one},
    {"sprig_mustRegexFind", "ss", find_one},
    {"sprig_regexFindAll", "ssi", find_all},
    {"sprig_mustRegexFindAll", "ssi", find_all},
    {"sprig_regexReplaceAll", "sss", replace_by<&Regex::replace>},
    {"sprig_mustRegexReplaceAll", "sss", replace_by<&Regex::replace>},
    {"sprig_regexReplaceAllLiteral", "sss", replace_by<&Regex::replace_literally>},
    {"sprig_mustRegexReplaceAllLiteral", "sss", replace_by<&Regex::replace_literally>},
    {"sprig_regexSplit", "ssi", split_by},
    {"sprig_mustRegexSplit", "ssi", split_by},
    {"sprig_regexQuoteMeta", "s", [](Call& c) -> Value { return Regex::quote(c.text(0)); }},
};

}  // namespace

FunctionTable sprig_text_functions() {
    return kSprigText;
}

}  // namespace drover::templates
