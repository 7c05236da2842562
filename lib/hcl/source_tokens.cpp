// SPDX-License-Identifier: Apache-2.0
#include "hcl/source_tokens.h"

#include <algorithm>

#include "hcl/limits.h"

namespace drover::hcl {
namespace {

class WordReader {
 public:
    explicit WordReader(std::string_view text) : scanner_(text, "", {}) {}

    Result<SourceWord> next(uint32_t depth) {
        while (scanner_.peek() == ' ' || scanner_.peek() == '\t') scanner_.advance(1);
        const std::string_view rest = scanner_.rest();
        if (rest.starts_with("\r\n")) return take({Tok::Newline, rest.substr(0, 2)});
        if (rest.starts_with('\r')) return unexpected("a carriage return", "a line feed after it");
        if (rest.starts_with('#') || rest.starts_with("//"))
            return take({Tok::Invalid, line(), Remark::ToLineEnd});
        if (rest.starts_with("/*")) {
            const size_t end = rest.find("*/", 2);
            if (end == rest.npos) return unexpected("a comment without an end", "*/");
            return take({Tok::Invalid, rest.substr(0, end + 2), Remark::Enclosed});
        }
        const Token token = scanner_.next();
        if (token.kind == Tok::Quote) DROVER_CHECK(pass_string(depth));
        if (token.kind == Tok::Heredoc) DROVER_CHECK(pass_heredoc(token.text, depth));
        return SourceWord{token.kind, scanner_.text_between(token.start, scanner_.pos())};
    }

 private:
    Status pass_string(uint32_t depth) {
        while (scanner_.peek() != '"') {
            if (scanner_.at_end()) return unexpected("the end of the file", "the end of a string");
            if (scanner_.peek() == '\\')
                scanner_.advance(2);
            else
                DROVER_CHECK(pass_piece(depth));
        }
        scanner_.advance(1);
        return {};
    }

    Status pass_heredoc(std::string_view introducer, uint32_t depth) {
        const std::string_view marker = bare(introducer.substr(introducer[2] == '-' ? 3 : 2));
        while (bare(line()) != marker) {
            while (scanner_.peek() != '\n') {
                if (scanner_.at_end()) return unexpected("the end of the file", marker);
                DROVER_CHECK(pass_piece(depth));
            }
            scanner_.advance(1);
        }
        scanner_.advance(line().size());
        return {};
    }

    // Of a template: a character, or ${ } or %{ } with the expression in it.
    Status pass_piece(uint32_t depth) {
        if (!scanner_.looking_at("${") && !scanner_.looking_at("%{")) {
            scanner_.advance(scanner_.looking_at("$${") || scanner_.looking_at("%%{") ? 3 : 1);
            return {};
        }
        if (depth >= kNestingMax) return unexpected("templates nested too deeply", "fewer");
        scanner_.advance(2);
        for (size_t open = 1; open > 0;) {
            DROVER_TRY(const SourceWord word, next(depth + 1));
            if (word.kind == Tok::End) return unexpected("the end of the file", "}");
            if (word.kind == Tok::OpenBrace) ++open;
            if (word.kind == Tok::CloseBrace) --open;
        }
        return {};
    }

    // What is left of this line, without its end.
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
    SourceWord take(SourceWord word) {
        scanner_.advance(word.text.size());
        return word;
    }
    Error unexpected(std::string_view found, std::string_view expected) const {
        return make_error(Code::InvalidArgument, "line {}: found {}, expected {}", scanner_.pos().line, found,
                          expected);
    }

    Scanner scanner_;
};

}  // namespace

Result<std::vector<SourceWord>> source_words(std::string_view text) {
    WordReader reader(text);
    std::vector<SourceWord> words;
    for (;;) {
        DROVER_TRY(const SourceWord word, reader.next(0));
        if (word.kind == Tok::End) return words;
        words.push_back(word);
    }
}

}  // namespace drover::hcl
