// SPDX-License-Identifier: Apache-2.0
// Template functions that parse and encode: numbers, JSON, YAML, TOML, base64 and hashes.
#include <fmt/format.h>

#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "template/functions.h"
#include "template/json.h"
#include "template/literal.h"
#include "template/print.h"
#include "template/text.h"
#include "template/toml.h"
#include "template/yaml.h"

namespace drover::templates {
namespace {

std::string url_alphabet(std::string text, bool to_url) {
    for (auto& c : text) {
        if (to_url)
            c = c == '+' ? '-' : c == '/' ? '_' : c;
        else
            c = c == '-' ? '+' : c == '_' ? '/' : c == '+' || c == '/' ? '*' : c;
    }
    return text;
}

Value decode(std::string_view function, const std::string& text) {
    const auto plain = replace_all(replace_all(text, "\n", ""), "\r", "");
    if (auto bytes = base64_decode(plain)) return std::move(*bytes);
    constexpr std::string_view kDigits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    throw Failure{fmt::format("{}: illegal base64 data at input byte {}", function,
                              std::min(plain.find_first_not_of(kDigits), plain.size() / 4 * 4))};
}

// Parses `text` with `parse`, and throws a Go-style Failure if it is invalid. Empty text returns `none`
// instead of failing, because data that has not been fetched yet renders as "".
template <class Parse>
Value number(std::string_view function, std::string_view go_name, const std::string& text, Value none,
             Parse parse) {
    if (text.empty()) return none;
    if (auto value = parse(text)) return *value;
    const bool digits =
        text.find_first_not_of("0123456789", text[0] == '-' && go_name == "ParseInt" ? 1 : 0) == text.npos;
    throw Failure{fmt::format("{}: strconv.{}: parsing {}: {}", function, go_name, go_quoted(text),
                              digits ? "value out of range" : "invalid syntax")};
}

std::optional<bool> truth_of(std::string_view text) {
    for (const auto* yes : {"1", "t", "T", "true", "TRUE", "True"})
        if (text == yes) return true;
    for (const auto* no : {"0", "f", "F", "false", "FALSE", "False"})
        if (text == no) return false;
    return std::nullopt;
}

Value read_json(Call& c) {
    if (c.text(0).empty()) return Map();
    return parse_json(c.text(0));
}

Value read_yaml(Call& c) {
    if (c.text(0).empty()) return Map();
    return parse_yaml(c.text(0));
}

// Runs an encoder, and prefixes its errors with the function's name.
template <class Write>
Value written(std::string_view function, const Value& value, Write write) {
    try {
        return write(value);
    } catch (const Failure& failure) {
        throw Failure{fmt::format("{}: {}", function, failure.message)};
    }
}

constexpr JsonStyle kPretty{.indent = "  "};
constexpr JsonStyle kUnescaped{.indent = "", .escape_html = false};
constexpr JsonStyle kUnescapedPretty{.indent = "  ", .escape_html = false};

Value json(std::string_view function, Call& c, const JsonStyle& style) {
    return written(function, c[0], [&](const Value& value) { return to_json(value, style); });
}

constexpr Function kEncodingFunctions[] = {
    {"base64Encode", "s", [](Call& c) -> Value { return base64_encode(c.text(0)); }},
    {"base64Decode", "s", [](Call& c) -> Value { return decode("base64Decode", c.text(0)); }},
    {"base64URLEncode", "s", [](Call& c) -> Value { return url_alphabet(base64_encode(c.text(0)), true); }},
    {"base64URLDecode", "s",
     [](Call& c) -> Value { return decode("base64URLDecode", url_alphabet(c.text(0), false)); }},
    {"sha256Hex", "s", [](Call& c) -> Value { return hex_digest("sha256", c.text(0)); }},
    {"md5sum", "s", [](Call& c) -> Value { return hex_digest("md5", c.text(0)); }},
    {"hmacSHA256Hex", "ss", [](Call& c) -> Value { return hex(crypto::hmac_sha256(c.text(1), c.text(0))); }},
    {"parseInt", "s",
     [](Call& c) {
         return number("parseInt", "ParseInt", c.text(0), int64_t{0},
                       [](auto& text) { return parse_int64(text, 10); });
     }},
    {"parseUint", "s",
     [](Call& c) {
         return number("parseUint", "ParseUint", c.text(0), uint64_t{0},
                       [](auto& text) { return parse_uint64(text, 10); });
     }},
    {"parseFloat", "s",
     [](Call& c) {
         return number("parseFloat", "ParseFloat", c.text(0), 0.0,
                       [](auto& text) { return parse_float64(text); });
     }},
    {"parseBool", "s",
     [](Call& c) {
         return number("parseBool", "ParseBool", c.text(0), false, [](auto& text) { return truth_of(text); });
     }},
    {"parseJSON", "s", read_json},
    {"parseYAML", "s", read_yaml},
    {"toJSON", "v", [](Call& c) { return json("toJSON", c, {}); }},
    {"toJSONPretty", "v", [](Call& c) { return json("toJSONPretty", c, kPretty); }},
    {"toUnescapedJSON", "v", [](Call& c) { return json("toUnescapedJSON", c, kUnescaped); }},
    {"toUnescapedJSONPretty", "v",
     [](Call& c) { return json("toUnescapedJSONPretty", c, kUnescapedPretty); }},
    {"toYAML", "v",
     [](Call& c) { return written("toYAML", c[0], [](auto& v) { return trim_space(to_yaml(v)); }); }},
    {"toTOML", "v",
     [](Call& c) { return written("toTOML", c[0], [](auto& v) { return trim_space(to_toml(v)); }); }},
};

}  // namespace

FunctionTable encoding_functions() {
    return kEncodingFunctions;
}

}  // namespace drover::templates
