// SPDX-License-Identifier: Apache-2.0
#include "hcl/source_tokens.h"

#include <algorithm>

#include "hcl/limits.h"

namespace drover::hcl {
namespace {

class SourceTokenizer {
 public:
    explicit SourceTokenizer(std::string_view text) : scanner_(text, "", {}) {}

    Result<SourceToken> next(uint32_t depth) {
        while (scanner_.peek() == ' ' || scanner_.peek() == '\t') scanner_.advance(1);
        const std::string_view rest = scanner_.rest();
        if (rest.starts_with("\r\n")) return take({Tok::Newline, rest.substr(0, 2)});
        if (rest.starts_with('\r')) return unexpected("a carriage return", "a line feed after it");
        if (rest.starts_with('#') || rest.starts_with("//"))
            return take({Tok::Invalid, line(), CommentStyle::Line});
        if (rest.starts_with("/*")) {
            const size_t end = rest.find("*/", 2);
            if (end == rest.npos) return unexpected("an unterminated comment", "*/");
            return take({Tok::Invalid, rest.substr(0, end + 2), CommentStyle::Block});
        }
        const Token token = scanner_.next();
        if (token.kind == Tok::Quote) DROVER_CHECK(skip_string(depth));
        if (token.kind == Tok::Heredoc) DROVER_CHECK(skip_heredoc(token.text, depth));
        return SourceToken{token.kind, scanner_.text_between(token.start, scanner_.pos())};
    }

 private:
    Status skip_string(uint32_t depth) {
        while (scanner_.peek() != '"') {
            if (scanner_.at_end()) return unexpected("the end of the file", "the end of a string");
            if (scanner_.peek() == '\\')
                scanner_.advance(2);
            else
                DROVER_CHECK(skip_template_element(depth));
        }
        scanner_.advance(1);
        return {};
    }

    Status skip_heredoc(std::string_view introducer, uint32_t depth) {
        const std::string_view marker = bare(introducer.substr(introducer[2] == '-' ? 3 : 2));
        while (bare(line()) != marker) {
            while (scanner_.peek() != '\n') {
                if (scanner_.at_end()) return unexpected("the end of the file", marker);
                DROVER_CHECK(skip_template_element(depth));
            }
            scanner_.advance(1);
        }
        scanner_.advance(line().size());
        return {};
    }

    // Skips one template element: a character, or a whole ${ } or %{ } sequence.
    Status skip_template_element(uint32_t depth) {
        if (!scanner_.looking_at("${") && !scanner_.looking_at("%{")) {
            scanner_.advance(scanner_.looking_at("$${") || scanner_.looking_at("%%{") ? 3 : 1);
            return {};
        }
        if (depth >= kNestingMax) return unexpected("templates nested too deeply", "fewer");
        scanner_.advance(2);
        for (size_t open = 1; open > 0;) {
            DROVER_TRY(const SourceToken token, next(depth + 1));
            if (token.kind == Tok::End) return unexpected("the end of the file", "}");
            if (token.kind == Tok::OpenBrace) ++open;
            if (token.kind == Tok::CloseBrace) --open;
        }
        return {};
    }

    // Returns the rest of the current line, without its line ending.
    std::string_view line() const {
        const std::string_view rest = scanner_.rest();
        const size_t end = rest.find('\n');
        if (end == rest.npos) return rest;
        return rest.substr(0, end > 0 && rest[end - 1] == '\r' ? end - 1 : end);
    }
    static std::string_view bare(std::string_view text) {
        text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
        return text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
    }
    SourceToken take(SourceToken token) {
        scanner_.advance(token.text.size());
        return token;
    }
    Error unexpected(std::string_view found, std::string_view expected) const {
        return make_error(Code::InvalidArgument, "line {}: found {}, expected {}", scanner_.pos().line, found,
                          expected);
    }

    Scanner scanner_;
};

}  // namespace

Result<std::vector<SourceToken>> source_tokens(std::string_view text) {
    SourceTokenizer reader(text);
    std::vector<SourceToken> tokens;
    for (;;) {
        DROVER_TRY(const SourceToken token, reader.next(0));
        if (token.kind == Tok::End) return tokens;
        tokens.push_back(token);
    }
}

}  // namespace drover::hcl
