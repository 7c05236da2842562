// SPDX-License-Identifier: Apache-2.0
#include "template/text.h"

#include <set>

#include <fmt/format.h>

#include "base/hex.h"
#include "base/substring.h"
#include "base/unicode.h"
#include "crypto/digest.h"
#include "template/budget.h"
#include "template/limits.h"

namespace drover::templates {
namespace {

void check_size(size_t bytes) {
    if (bytes > kOutputBytesMax)
        throw Failure{fmt::format("the text is longer than {} MiB", kOutputBytesMax >> 20)};
}

template <class Drop>
std::string trimmed(std::string_view text, Ends ends, Drop drop) {
    require_text(text.size());
    size_t from = text.size(), to = 0;
    for (size_t i = 0; i < text.size();) {
        const auto point = next_code_point(text, i);
        if (!drop(point.value)) {
            from = std::min(from, i);
            to = i + point.length;
        }
        i += point.length;
    }
    if (from > to) return "";  // nothing is left
    if (ends == Ends::Right) from = 0;
    if (ends == Ends::Left) to = text.size();
    return std::string(text.substr(from, to - from));
}

}  // namespace

const Regex::Limits kRegexLimits{kOutputBytesMax, kCpuNsMax / 2};

std::string trim_space(std::string_view text) {
    return trimmed(text, Ends::Both, is_white_space);
}

std::string trim_any(std::string_view text, std::string_view characters, Ends ends) {
    std::set<uint32_t> set;
    for (size_t i = 0; i < characters.size();) {
        const auto point = next_code_point(characters, i);
        set.insert(point.value);
        i += point.length;
    }
    return trimmed(text, ends, [&](uint32_t c) { return set.contains(c); });
}

std::string replace_text(std::string_view text, std::string_view from, std::string_view to, int64_t count) {
    std::string out;
    size_t at = 0;
    while (count != 0) {
        const auto found = from.empty() ? at : find_substring(text, from, at);
        if (found == text.npos) break;
        out += text.substr(at, found - at);
        out += to;
        check_size(out.size());
        at = found + from.size();
        if (count > 0) --count;
        if (!from.empty()) continue;
        if (at >= text.size()) break;
        const auto length = next_code_point(text, at).length;
        out += text.substr(at, length);
        at += length;
    }
    return out + std::string(text.substr(at));
}

std::vector<std::string> split_text(std::string_view text, std::string_view separator, int64_t count) {
    std::vector<std::string> out;
    size_t at = 0;
    while (count < 0 || static_cast<int64_t>(out.size()) + 1 < count) {
        if (out.size() == out.capacity()) require_items(out.size());
        if (separator.empty()) {
            if (at >= text.size()) return out;
            const auto length = next_code_point(text, at).length;
            out.emplace_back(text.substr(at, length));
            at += length;
            continue;
        }
        const auto found = find_substring(text, separator, at);
        if (found == text.npos) break;
        out.emplace_back(text.substr(at, found - at));
        at = found + separator.size();
    }
    if (count != 0 && (!separator.empty() || at < text.size())) out.emplace_back(text.substr(at));
    return out;
}

std::string indented(std::string_view text, int64_t spaces, EmptyLines empty) {
    check_size(static_cast<size_t>(spaces));
    const std::string blanks(static_cast<size_t>(spaces), ' ');
    std::string out;
    for (size_t at = 0; at <= text.size();) {
        const auto end = std::min(text.find('\n', at), text.size());
        if (end > at || empty == EmptyLines::Indented) out += blanks;
        out += text.substr(at, end + 1 - at);
        check_size(out.size());
        at = end + 1;
    }
    return out;
}

std::string repeated(std::string_view text, int64_t count) {
    if (count < 0) throw Failure{"strings: negative Repeat count"};
    if (!text.empty())
        check_size(static_cast<size_t>(count) > kOutputBytesMax ? kOutputBytesMax + 1
                                                                : text.size() * static_cast<size_t>(count));
    std::string out;
    const size_t size = text.size() * static_cast<size_t>(count);
    out.reserve(size);
    out = text.substr(0, size);
    while (out.size() < size) out.append(out, 0, size - out.size());
    return out;
}

std::string hex_digest(const char* algorithm, std::string_view text) {
    return hex(value_of(crypto::digest(algorithm, text)));
}

Regex regex(const std::string& pattern) {
    auto compiled = Regex::compile(pattern);
    if (!compiled) throw Failure{"error parsing regexp: " + compiled.error().message()};
    return std::move(*compiled);
}

}  // namespace drover::templates
