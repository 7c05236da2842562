// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/env_file.h"

#include <charconv>

#include "base/strings.h"
#include "base/text_file.h"
#include "base/unicode.h"

namespace drover::agent {
namespace {

Error fail(std::string_view what) {
    return make_error(Code::InvalidArgument, "{}", what);
}

// Decodes the JSON escape sequence after a backslash.
Result<std::string> escape(std::string_view text, size_t& at) {
    constexpr std::string_view kLetters = "ntrbf\"\\/", kMeant = "\n\t\r\b\f\"\\/";
    const char c = at < text.size() ? text[at++] : '\0';
    if (const auto letter = kLetters.find(c); c != '\0' && letter != kLetters.npos)
        return std::string(1, kMeant[letter]);
    auto hex4 = [&]() -> uint32_t {
        uint32_t value = 0;
        const auto* end = text.data() + std::min(at + 4, text.size());
        const auto done = std::from_chars(text.data() + at, end, value, 16);
        if (done.ec != std::errc() || done.ptr != end || at + 4 > text.size()) return UINT32_MAX;
        at += 4;
        return value;
    };
    if (c != 'u') return fail("invalid escape sequence");
    auto point = hex4();
    const bool first_half = point >= 0xD800 && point < 0xDC00;
    if (first_half && text.substr(at, 2) == "\\u") {
        at += 2;
        const auto low = hex4();
        if (low >= 0xDC00 && low < 0xE000) point = 0x10000 + ((point - 0xD800) << 10) + (low - 0xDC00);
    }
    if (point == UINT32_MAX) return fail("invalid escape sequence");
    std::string out;
    append_utf8(out, point);
    return out;
}

// Parses the value of a NAME=value line. Adjacent quoted and unquoted parts are concatenated.
Result<std::string> read_value(std::string_view text) {
    std::string out;
    size_t kept = 0;  // length without unquoted trailing spaces
    for (size_t at = 0; at < text.size();) {
        const char c = text[at++];
        if (c == '#') break;
        if (c == '\'') {
            const auto end = text.find('\'', at);
            if (end == text.npos) return fail("unmatched '");
            out += text.substr(at, end - at);
            at = end + 1;
        } else if (c == '"') {
            while (at < text.size() && text[at] != '"') {
                if (text[at] != '\\') {
                    out += text[at++];
                    continue;
                }
                ++at;
                DROVER_TRY(const auto meant, escape(text, at));
                out += meant;
            }
            if (at++ >= text.size()) return fail("unmatched \"");
        } else {
            if (static_cast<unsigned char>(c) < 0x20 || c == 0x7F)
                return make_error(Code::InvalidArgument, "{:#04x} is an invalid value character",
                                  static_cast<unsigned>(c));
            out += c;
            if (c == ' ') continue;
        }
        kept = out.size();
    }
    out.resize(kept);
    return out;
}

Status check_name(std::string_view name) {
    if (name.empty()) return fail("empty key");
    auto letter = [](unsigned char c) { return std::isalpha(c) || c == '_'; };
    if (!letter(static_cast<unsigned char>(name[0]))) return fail("key must start with [A-Za-z_]");
    for (const unsigned char c : name)
        if (!letter(c) && !std::isdigit(c) && c != '.' && c != '/')
            return fail("key characters must be [A-Za-z0-9_./]");
    return {};
}

}  // namespace

Result<std::map<std::string, std::string>> read_env_file(std::string_view text) {
    std::map<std::string, std::string> out;
    DROVER_TRY(text, utf8_content(text));
    int number = 0;
    for (const auto& whole : split(text, '\n')) {
        ++number;
        const auto place = fmt::format("error on line {}", number);
        const auto line = trim(whole);
        if (line.empty() || line[0] == '#') continue;
        const auto equals = line.find('=');
        if (equals == line.npos) return fail("missing =").context(place);
        auto name = trim(line.substr(0, equals));
        if (starts_with(name, "export ")) name = trim(name.substr(7));
        if (auto good = check_name(name); !good) return std::move(good).error().context(place);
        auto value = read_value(trim(line.substr(equals + 1)));
        if (!value) return std::move(value).error().context(place);
        out[std::string(name)] = std::move(*value);
    }
    return out;
}

}  // namespace drover::agent
