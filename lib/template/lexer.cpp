// SPDX-License-Identifier: Apache-2.0
#include "template/lexer.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/strings.h"
#include "base/unicode.h"
#include "template/print.h"

namespace drover::templates {
namespace {

constexpr std::string_view kSpace = " \t\r\n";

bool is_space(char c) {
    return c != '\0' && kSpace.find(c) != kSpace.npos;
}

}  // namespace

Token Lexer::next() {
    if (error_.kind == Tok::Error && !error_.text.empty()) return error_;
    return inside_ ? action() : text();
}

Token Lexer::take(Tok kind, size_t bytes) {
    Token token{kind, std::string(text_.substr(at_, bytes)), at_, line_};
    skip(bytes);
    return token;
}

void Lexer::skip(size_t bytes) {
    const auto passed = text_.substr(at_, bytes);
    line_ += static_cast<int>(std::count(passed.begin(), passed.end(), '\n'));
    at_ += passed.size();
}

Token Lexer::fail(std::string what) {
    error_ = {Tok::Error, std::move(what), at_, line_};
    return error_;
}

Token Lexer::text() {
    for (;;) {
        if (std::exchange(skip_space_, false))
            skip(std::min(rest().find_first_not_of(kSpace), rest().size()));
        if (at_ == text_.size()) return {Tok::End, "EOF", at_, line_};
        const auto found = rest().find(open_);
        if (found == text_.npos) return take(Tok::Text, rest().size());
        const auto after = found + open_.size();
        const bool trims = peek(after) == '-' && is_space(peek(after + 1));
        const auto kept = trims ? rest().substr(0, found).find_last_not_of(kSpace) + 1 : found;
        auto before = take(Tok::Text, kept);
        skip(found - kept);
        if (!before.text.empty()) return before;
        const size_t marker = trims ? 2 : 0;
        if (!starts_with(rest().substr(open_.size() + marker), "/*")) {
            auto token = take(Tok::Open, open_.size());
            skip(marker);
            inside_ = true;
            parens_ = 0;
            return token;
        }
        skip(open_.size() + marker);
        const auto end = rest().find("*/", 2);
        if (end == text_.npos) return fail("unclosed comment");
        skip(end + 2);
        const auto bytes = closing();
        if (bytes == 0) return fail("comment ends before closing delimiter");
        close(bytes);
    }
}

size_t Lexer::closing() const {
    if (is_space(peek()) && peek(1) == '-' && starts_with(rest().substr(2), close_)) return 2 + close_.size();
    return starts_with(rest(), close_) ? close_.size() : 0;
}

Token Lexer::close(size_t bytes) {
    skip_space_ = bytes > close_.size();
    skip(bytes - close_.size());
    inside_ = false;
    return take(Tok::Close, close_.size());
}

Token Lexer::action() {
    if (const auto bytes = closing()) return parens_ == 0 ? close(bytes) : fail("unclosed left paren");
    const char c = peek();
    if (at_ == text_.size()) return fail("unclosed action");
    if (is_space(c)) return space();
    switch (c) {
        case '=':
            return take(Tok::Assign, 1);
        case ':':
            return peek(1) == '=' ? take(Tok::Declare, 2) : fail("expected :=");
        case '|':
            return take(Tok::Pipe, 1);
        case ',':
            return take(Tok::Comma, 1);
        case '"':
        case '`':
        case '\'':
            return quoted(c);
        case '$':
            return name(Tok::Variable, 1);
        case '(':
            ++parens_;
            return take(Tok::OpenParen, 1);
        case ')':
            if (--parens_ < 0) return fail("unexpected right paren");
            return take(Tok::CloseParen, 1);
        case '.':
            if (!std::isdigit(static_cast<unsigned char>(peek(1)))) return name(Tok::Field, 1);
            return number();
        default:
            break;
    }
    if (c == '+' || c == '-' || std::isdigit(static_cast<unsigned char>(c))) return number();
    if (alphanumeric(at_)) return name(Tok::Word, 0);
    if (c > ' ' && c < 0x7F) return take(Tok::Sign, 1);
    return fail("unrecognized character in action: " + bad_character());
}

Token Lexer::space() {
    auto count = std::min(rest().find_first_not_of(kSpace), rest().size());
    // If the closing delimiter " -}}" follows, leave the last space, which is part of that delimiter.
    if (peek(count) == '-' && starts_with(rest().substr(count + 1), close_)) --count;
    if (count == 0) return close(closing());
    return take(Tok::Space, count);
}

Token Lexer::quoted(char quote) {
    size_t end = 1;
    for (; at_ + end < text_.size() && peek(end) != quote; ++end) {
        if (quote == '`') continue;
        if (peek(end) == '\\') ++end;
        if (peek(end) == '\n') break;
    }
    if (at_ + end < text_.size() && peek(end) == quote)
        return take(quote == '"' ? Tok::Quoted : quote == '`' ? Tok::Raw : Tok::Character, end + 1);
    return fail(quote == '\''  ? "unterminated character constant"
                : quote == '"' ? "unterminated quoted string"
                               : "unterminated raw quoted string");
}

// Scans a number token. It only finds where the token ends; the parser validates the number.
Token Lexer::number() {
    size_t end = 0;
    auto take_any = [&](std::string_view of) {
        const auto from = end;
        while (peek(end) != '\0' && of.find(peek(end)) != of.npos) ++end;
        return end > from;
    };
    auto take_one = [&](std::string_view of) {
        const bool yes = peek(end) != '\0' && of.find(peek(end)) != of.npos;
        end += yes ? 1 : 0;
        return yes;
    };
    std::string_view digits = "0123456789_";
    take_one("+-");
    if (take_one("0")) {
        if (take_one("xX"))
            digits = "0123456789abcdefABCDEF_";
        else if (take_one("oO"))
            digits = "01234567_";
        else if (take_one("bB"))
            digits = "01_";
    }
    take_any(digits);
    if (take_one(".")) take_any(digits);
    const bool exponent = (digits.size() == 11 && take_one("eE")) || (digits.size() == 23 && take_one("pP"));
    if (exponent) {
        take_one("+-");
        take_any("0123456789_");
    }
    const auto more = alphanumeric(at_ + end);
    if (more || peek(end) == '+' || peek(end) == '-')
        return fail("bad number syntax: " + go_quoted(rest().substr(0, end + std::max<size_t>(more, 1))));
    return take(Tok::Number, end);
}

Token Lexer::name(Tok kind, size_t from) {
    size_t end = from;
    while (const auto more = alphanumeric(at_ + end)) end += more;
    const auto back = at_;
    at_ += end;
    const bool good = at_terminator();
    auto wrong = good ? "" : "bad character " + bad_character();
    at_ = back;
    if (!good) return fail(std::move(wrong));
    if (kind == Tok::Field && end == 1) kind = Tok::Dot;
    auto token = take(kind, end);
    if (token.text == "true" || token.text == "false") token.kind = Tok::Bool;
    return token;
}

bool Lexer::at_terminator() const {
    constexpr std::string_view kEnds = " \t\r\n.,|:)(";
    return at_ >= text_.size() || kEnds.find(peek()) != kEnds.npos || starts_with(rest(), close_);
}

size_t Lexer::alphanumeric(size_t at) const {
    if (at >= text_.size()) return 0;
    const auto point = next_code_point(text_, at);
    return point.value == '_' || is_letter(point.value) || is_digit(point.value) ? point.length : 0;
}

std::string Lexer::bad_character() const {
    const auto point = next_code_point(text_, at_);
    const Value value(static_cast<int64_t>(point.value));
    return printf("%#U", {&value, 1});
}

}  // namespace drover::templates
