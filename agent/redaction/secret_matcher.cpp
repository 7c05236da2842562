// SPDX-License-Identifier: Apache-2.0
#include "agent/redaction/secret_matcher.h"

#include <algorithm>
#include <charconv>
#include <numeric>
#include <optional>

#include "base/escape.h"
#include "base/strings.h"
#include "base/unicode.h"

namespace drover::agent {
namespace {

// A secret shorter than kValueBytesMin, or a part of a secret shorter than kPartBytesMin, is redacted only
// between double quotes. Such short strings also occur in ordinary text by chance.
constexpr size_t kValueBytesMin = 4, kPartBytesMin = 8;
constexpr size_t kPrefixBytesMin = 12;  // minimum length at which a truncated secret matches
// Each secret is split at each of these character sets, and the parts are redacted too. A parser's error may
// quote only one part, such as a line, a JSON string or the password in a URL.
constexpr std::string_view kPartSeparators[] = {" \t\r\n\"'/:@?#&=,;", "/?#", "@"};
constexpr int kDecodingsMax = 3;

// Normalizes text for matching, since programs lowercase host names and encode spaces as '+'.
std::string folded(std::string_view text) {
    auto out = to_lower(text);
    std::ranges::replace(out, '+', ' ');
    return out;
}

std::vector<std::string> patterns_of(const std::vector<std::string>& values) {
    std::vector<std::string> patterns;
    const auto add = [&](std::string_view text, size_t bytes_min) {
        if (text.empty()) return;
        patterns.push_back(text.size() >= bytes_min ? folded(text) : '"' + folded(text) + '"');
    };
    for (const auto& stored : values) {
        const auto value = trim(stored);
        add(stored, kValueBytesMin);
        add(value, kValueBytesMin);
        add(percent_decode(value).value_or(""), kValueBytesMin);
        for (const auto separators : kPartSeparators)
            for (size_t at = 0; at < value.size();) {
                const auto part = value.substr(at, value.find_first_of(separators, at) - at);
                if (part.size() < value.size()) add(part, kPartBytesMin);
                at += part.size() + 1;
            }
    }
    std::ranges::sort(patterns);
    patterns.erase(std::unique(patterns.begin(), patterns.end()), patterns.end());
    return patterns;
}

std::optional<uint32_t> hex_at(std::string_view text, size_t at, size_t digits) {
    if (at + digits > text.size()) return std::nullopt;
    uint32_t value = 0;
    const auto* end = text.data() + at + digits;
    if (std::from_chars(text.data() + at, end, value, 16).ptr != end) return std::nullopt;
    return value;
}

// A decoder unescapes the sequence at the start of `text`, appends the result to `out` and returns the
// sequence's length. It returns 0 if `text` does not start with an escape.
using Decoder = size_t (*)(std::string_view text, std::string& out);

size_t decode_percent(std::string_view text, std::string& out) {
    const auto byte = text[0] == '%' ? hex_at(text, 1, 2) : std::nullopt;
    if (!byte) return 0;
    out += static_cast<char>(*byte);
    return 3;
}

// Decodes the backslash escapes of Go, JSON and fmt.
size_t decode_backslash(std::string_view text, std::string& out) {
    constexpr std::string_view kLetters = "abfnrtv\"'/\\", kMeanings = "\a\b\f\n\r\t\v\"'/\\";
    if (text.size() < 2 || text[0] != '\\') return 0;
    if (const auto letter = kLetters.find(text[1]); letter != kLetters.npos) {
        out += kMeanings[letter];
        return 2;
    }
    const size_t digits = text[1] == 'x' ? 2 : text[1] == 'u' ? 4 : text[1] == 'U' ? 8 : 0;
    const auto point = hex_at(text, 2, digits);
    if (digits == 0 || !point || *point > 0x10FFFF) return 0;
    if (digits == 4 && (*point & 0xFC00) == 0xD800 && text.substr(6, 2) == "\\u")
        if (const auto low = hex_at(text, 8, 4); low && (*low & 0xFC00) == 0xDC00) {  // a surrogate pair
            append_utf8(out, 0x10000 + ((*point & 0x3FF) << 10) + (*low & 0x3FF));
            return 12;
        }
    if (digits == 2)
        out += static_cast<char>(*point);
    else
        append_utf8(out, *point);
    return 2 + digits;
}

struct DecodedText {
    std::string text;
    // For each byte of `text`, its offset in the original, undecoded text. A final element holds the end
    // offset.
    std::vector<size_t> offsets;
};

DecodedText decode_text(const DecodedText& from, Decoder decoder) {
    DecodedText to;
    for (size_t at = 0; at < from.text.size();) {
        const size_t length = decoder(std::string_view(from.text).substr(at), to.text);
        if (length == 0) to.text += from.text[at];
        to.offsets.resize(to.text.size(), from.offsets[at]);
        at += std::max<size_t>(length, 1);
    }
    to.offsets.push_back(from.offsets.back());
    return to;
}

class TextRedaction {
 public:
    TextRedaction(std::string_view text, const SecretMatchers& matchers, size_t match_min)
        : text_(text), matchers_(matchers), match_min_(match_min), hidden_(text.size()) {}

    std::string run() {
        hide_jwts();
        if (!matchers_.empty()) {
            DecodedText plain{std::string(text_), std::vector<size_t>(text_.size() + 1)};
            std::iota(plain.offsets.begin(), plain.offsets.end(), size_t{0});
            hide_matches(plain, kDecodingsMax);
        }
        std::string out;
        for (size_t at = 0; at < text_.size(); ++at) {
            if (!hidden_[at])
                out += text_[at];
            else if (at == 0 || !hidden_[at - 1])
                out += "[redacted]";
        }
        return out;
    }

 private:
    // Marks the bytes in [begin, end) for redaction, widening the range so that no UTF-8 character is split.
    void hide(size_t begin, size_t end) {
        const auto continues = [this](size_t at) { return at < text_.size() && (text_[at] & 0xC0) == 0x80; };
        for (int i = 0; i < 3 && begin > 0 && continues(begin); ++i) --begin;
        for (int i = 0; i < 3 && continues(end); ++i) ++end;
        for (size_t at = begin; at < end; ++at) hidden_[at] = true;
    }

    // Recognizes JWTs by their syntax, since not all valid workload identities are stored.
    void hide_jwts() {
        constexpr std::string_view kAlphabet =
            "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.";
        // A JWT's header and payload both start with "eyJ", which is how `{"` begins in base64.
        for (size_t at = text_.find("eyJ"); at != text_.npos;) {
            const auto word = text_.substr(at, text_.find_first_not_of(kAlphabet, at) - at);
            if (word.find(".eyJ") != word.npos) hide(at, at + word.size());
            at = text_.find("eyJ", at + word.size());
        }
    }

    void hide_matches(const DecodedText& view, int decodings) {
        const auto text = folded(view.text);
        for (const auto& matcher : matchers_)
            for (size_t at = 0; at < text.size();) {
                const size_t length = matcher->match(std::string_view(text).substr(at));
                if (length >= match_min_) hide(view.offsets[at], view.offsets[at + length]);
                // Skip most of a long match, to avoid quadratic time. Rescan its last bytes, where an
                // overlapping secret may begin.
                at += length > kPrefixBytesMin ? length - kPrefixBytesMin : 1;
            }
        if (decodings == 0) return;
        for (const Decoder decoder : {decode_backslash, decode_percent})
            if (const auto next = decode_text(view, decoder); next.text != view.text)
                hide_matches(next, decodings - 1);
    }

    const std::string_view text_;
    const SecretMatchers& matchers_;
    const size_t match_min_;
    std::vector<bool> hidden_;
};

}  // namespace

size_t SecretMatcher::match(std::string_view text) const {
    std::call_once(indexed_, [this] { patterns_ = patterns_of(values_); });
    size_t longest = 0;
    auto begin = patterns_.cbegin(), end = patterns_.cend();  // the patterns that start with text[0, at)
    for (size_t at = 0; at < text.size(); ++at) {
        const auto byte = [at](std::string_view of) { return at < of.size() ? of[at] & 0xFF : -1; };
        begin = std::partition_point(begin, end, [&](const auto& one) { return byte(one) < byte(text); });
        end = std::partition_point(begin, end, [&](const auto& one) { return byte(one) == byte(text); });
        if (begin == end) break;
        if (begin->size() == at + 1 || at + 1 >= kPrefixBytesMin) longest = at + 1;
    }
    return longest;
}

std::string redact_matches(std::string_view text, const SecretMatchers& matchers, size_t match_min) {
    return TextRedaction(text, matchers, match_min).run();
}

}  // namespace drover::agent
