// SPDX-License-Identifier: Apache-2.0
// The built-in functions of Go templates.
#include <fmt/format.h>

#include "base/escape.h"
#include "base/strings.h"
#include "base/unicode.h"
#include "template/budget.h"
#include "template/functions.h"
#include "template/print.h"

namespace drover::templates {
namespace {

// ---- comparisons

// Returns the kind of a boolean, number or string, and `Kind::Any` for nil and all other values.
Kind basic_kind(const Value& value) {
    if (value.is_nil()) return Kind::Any;
    return value.kind() <= Kind::Text ? value.kind() : Kind::Any;
}

[[noreturn]] void incompatible(const Value& a, const Value& b) {
    throw Failure{fmt::format("incompatible types for comparison: {} and {}", a.type().name, b.type().name)};
}

int compare_integers(const Value& a, const Value& b) {
    const bool a_below = a.kind() == Kind::Int && a.integer() < 0;
    const bool b_below = b.kind() == Kind::Int && b.integer() < 0;
    if (a_below != b_below) return a_below ? -1 : 1;
    const auto x = static_cast<uint64_t>(as_int64(a)), y = static_cast<uint64_t>(as_int64(b));
    // Two negative numbers keep their order when both are compared as unsigned.
    return x < y ? -1 : x > y ? 1 : 0;
}

bool compare_as_floats(const Value& a, const Value& b) {
    return (a.type().untyped_number || b.type().untyped_number) && is_number(a) && is_number(b);
}

bool equal(const Value& a, const Value& b) {
    const auto kind = basic_kind(a), other = basic_kind(b);
    if (is_integer(a) && is_integer(b)) return compare_integers(a, b) == 0;
    if (compare_as_floats(a, b)) return as_float(a) == as_float(b);
    if (kind != other) {
        if (a.exists() && b.exists() && !a.is(kAny) && !b.is(kAny)) incompatible(a, b);
        return false;
    }
    switch (kind) {
        case Kind::Bool:
            return a.boolean() == b.boolean();
        case Kind::Float:
            return a.real() == b.real();
        case Kind::Text:
            return a.text() == b.text();
        default:
            break;
    }
    if (a.is_nil() || b.is_nil()) return a.is_nil() == b.is_nil();
    if (a.kind() != b.kind())
        throw Failure{fmt::format("non-comparable types {}: {}, {}: {}", plain_text(a), a.type().name,
                                  b.type().name, plain_text(b))};
    if (b.kind() != Kind::Struct)
        throw Failure{fmt::format("non-comparable type {}: {}", plain_text(b), b.type().name)};
    return deep_equal(a, b);
}

Value equals_any(Call& c) {
    if (c.size() == 1) throw Failure{"missing argument for comparison"};
    for (const auto& other : c.from(1))
        if (equal(c[0], other)) return true;
    return false;
}

bool less(const Value& a, const Value& b) {
    const auto kind = basic_kind(a), other = basic_kind(b);
    if (kind == Kind::Any || other == Kind::Any) throw Failure{"invalid type for comparison"};
    if (is_integer(a) && is_integer(b)) return compare_integers(a, b) < 0;
    if (compare_as_floats(a, b)) return as_float(a) < as_float(b);
    if (kind != other) incompatible(a, b);
    if (kind == Kind::Bool) throw Failure{"invalid type for comparison"};
    return kind == Kind::Float ? a.real() < b.real() : a.text() < b.text();
}

// ---- length, indexing and slicing

size_t length_of(const Value& value) {
    if (value.kind() == Kind::Text) return value.text().size();
    return value.kind() == Kind::Map ? value.entries().size() : value.items().size();
}

Value length(Call& c) {
    const auto kind = c[0].kind();
    if (!c[0].exists()) throw Failure{"len of nil pointer"};
    if (kind != Kind::Text && kind != Kind::List && kind != Kind::Map)
        throw Failure{fmt::format("len of type {}", c[0].type().name)};
    return static_cast<int>(length_of(c[0]));
}

size_t position(const Value& at, size_t max) {
    if (!at.exists() || at.is(kAny)) throw Failure{"cannot index slice/array with nil"};
    if (!is_integer(at)) throw Failure{fmt::format("cannot index slice/array with type {}", at.type().name)};
    const auto number = as_int64(at);
    if (number < 0 || static_cast<uint64_t>(number) > max)
        throw Failure{fmt::format("index out of range: {}", number)};
    return static_cast<size_t>(number);
}

Value key_for(const Value& key, const Type& type) {
    if (&type == &kAny) return key;
    if (!key.exists()) throw Failure{fmt::format("value is nil; should be of type {}", type.name)};
    if (key.kind() != type.kind)
        throw Failure{fmt::format("value has type {}; should be {}", key.type().name, type.name)};
    return key;
}

Value index(Call& c) {
    if (!c[0].exists()) throw Failure{"index of untyped nil"};
    auto item = c[0];
    for (const auto& at : c.from(1)) {
        if (!item.exists() || item.is(kAny)) throw Failure{"index of nil pointer"};
        if (item.kind() == Kind::Text || item.kind() == Kind::List) {
            const auto i = position(at, length_of(item));
            if (i == length_of(item)) throw Failure{"reflect: slice index out of range"};
            item = item.kind() == Kind::List
                       ? Value(item.items()[i])
                       : Value(uint64_t{static_cast<unsigned char>(item.text()[i])}, kByte);
        } else if (item.kind() == Kind::Map) {
            const auto found = item.entries().find(key_for(at, *item.type().key));
            item = found == item.entries().end() ? zero(*item.type().element) : Value(found->second);
        } else {
            throw Failure{fmt::format("can't index item of type {}", item.type().name)};
        }
    }
    return item;
}

Value slice(Call& c) {
    const auto& item = c[0];
    if (!item.exists()) throw Failure{"slice of untyped nil"};
    if (c.size() > 4) throw Failure{fmt::format("too many slice indexes: {}", c.size() - 1)};
    if (item.kind() != Kind::Text && item.kind() != Kind::List)
        throw Failure{fmt::format("can't slice item of type {}", item.type().name)};
    if (item.kind() == Kind::Text && c.size() == 4) throw Failure{"cannot 3-index slice a string"};
    size_t bounds[3] = {0, length_of(item), length_of(item)};
    for (size_t i = 1; i < c.size(); ++i) bounds[i - 1] = position(c[i], length_of(item));
    for (size_t i = 0; i < 2; ++i)
        if (bounds[i] > bounds[i + 1])
            throw Failure{fmt::format("invalid slice index: {} > {}", bounds[i], bounds[i + 1])};
    if (item.kind() == Kind::Text) return {item.text().substr(bounds[0], bounds[1] - bounds[0]), item.type()};
    const auto from = item.items().begin();
    return {List(from + static_cast<int64_t>(bounds[0]), from + static_cast<int64_t>(bounds[1])),
            item.type()};
}

// ---- escapes

// Joins the arguments of `html`, `js` or `urlquery` into the text to escape. A missing value becomes "<no
// value>".
std::string text_to_escape(const Call& c) {
    List values = c.args;
    for (auto& value : values)
        if (!value.exists()) value = "<no value>";
    auto text = print(values);
    require_text(text.size());
    return text;
}

Value html(Call& c) {
    std::string out;
    for (const char letter : text_to_escape(c)) {
        const std::string_view escaped = letter == '"'    ? "&#34;"
                                         : letter == '\'' ? "&#39;"
                                         : letter == '&'  ? "&amp;"
                                         : letter == '<'  ? "&lt;"
                                         : letter == '>'  ? "&gt;"
                                         : letter == '\0' ? "\uFFFD"
                                                          : "";
        if (escaped.empty())
            out += letter;
        else
            out += escaped;
    }
    return out;
}

Value js(Call& c) {
    constexpr std::string_view kUnsafe = "<>&=";
    const auto text = text_to_escape(c);
    std::string out;
    for (size_t i = 0; i < text.size();) {
        const auto point = next_code_point(text, i);
        const auto letter = static_cast<char>(point.value);
        if (point.value < 0x80 && (letter == '\\' || letter == '\'' || letter == '"'))
            (out += '\\') += letter;
        else if (point.value < 0x20 || (point.value < 0x80 && kUnsafe.find(letter) != kUnsafe.npos) ||
                 (point.value >= 0x80 && !is_printable(point.value)))
            out += fmt::format("\\u{:04X}", point.value);
        else
            out += text.substr(i, point.length);
        i += point.length;
    }
    return out;
}

Value call_value(Call& c) {
    if (!c[0].exists()) throw Failure{"call of nil"};
    throw Failure{fmt::format("non-function {} of type {}", plain_text(c[0]), c[0].type().name)};
}

constexpr Function kBuiltinFunctions[] = {
    {"and", "vv*", nullptr},
    {"or", "vv*", nullptr},
    {"not", "v", [](Call& c) -> Value { return !truth(c[0]); }},
    {"call", "vv*", call_value},
    {"eq", "vv*", equals_any},
    {"ne", "vv", [](Call& c) -> Value { return !equal(c[0], c[1]); }},
    {"lt", "vv", [](Call& c) -> Value { return less(c[0], c[1]); }},
    {"le", "vv", [](Call& c) -> Value { return less(c[0], c[1]) || equal(c[0], c[1]); }},
    {"gt", "vv", [](Call& c) -> Value { return !less(c[0], c[1]) && !equal(c[0], c[1]); }},
    {"ge", "vv", [](Call& c) -> Value { return !less(c[0], c[1]); }},
    {"len", "v", length},
    {"index", "vv*", index},
    {"slice", "vv*", slice},
    {"print", "v*", [](Call& c) -> Value { return print(c.args); }},
    {"println", "v*", [](Call& c) -> Value { return println(c.args); }},
    {"printf", "sv*", [](Call& c) -> Value { return printf(c.text(0), c.from(1)); }},
    {"html", "v*", html},
    {"js", "v*", js},
    {"urlquery", "v*",
     [](Call& c) -> Value { return replace_all(percent_encode(text_to_escape(c), "-_.~ "), " ", "+"); }},
};

}  // namespace

FunctionTable builtin_functions() {
    return kBuiltinFunctions;
}

}  // namespace drover::templates
