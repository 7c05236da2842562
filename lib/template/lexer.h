// SPDX-License-Identifier: Apache-2.0
// Tokenizes a template on demand, for the parser. Whitespace between operands is a token, because `f .x` and
// `f.x` differ.
#pragma once
#include <string>
#include <string_view>

namespace drover::templates {

enum class Tok {
    Error,  // the token's text is the message
    End,
    Text,  // literal text outside of {{ }}
    Open,
    Close,
    Space,
    OpenParen,
    CloseParen,
    Pipe,
    Comma,
    Assign,
    Declare,
    Sign,  // any other printable ASCII character
    Word,  // function or keyword
    Dot,
    Field,
    Variable,
    Bool,
    Number,
    Character,
    Quoted,
    Raw,
};

struct Token {
    Tok kind = Tok::End;
    std::string text;
    size_t at = 0;  // byte offset
    int line = 1;
};

class Lexer {
 public:
    // The text must outlive the lexer.
    Lexer(std::string_view text, std::string_view open, std::string_view close)
        : text_(text), open_(open), close_(close) {}

    // Returns the next token. After an error token, every further call returns that same token.
    Token next();

 private:
    std::string_view rest() const { return text_.substr(at_); }
    char peek(size_t ahead = 0) const { return at_ + ahead < text_.size() ? text_[at_ + ahead] : '\0'; }
    Token take(Tok kind, size_t bytes);
    Token fail(std::string what);
    void skip(size_t bytes);

    Token text();
    Token open();
    Token action();
    Token space();
    Token quoted(char quote);
    Token number();
    Token name(Tok kind, size_t from);
    // Returns the length of the closing delimiter and its trim marker at this position, or 0 if there is
    // none.
    size_t closing() const;
    Token close(size_t bytes);
    // Returns true if the text at the current position may follow an operand.
    bool at_terminator() const;
    size_t alphanumeric(size_t at) const;
    std::string bad_character() const;

    const std::string_view text_, open_, close_;
    size_t at_ = 0;
    int line_ = 1;
    int parens_ = 0;
    bool inside_ = false;
    bool skip_space_ = false;  // set after " -}}", which trims the white space that follows
    Token error_;
};

}  // namespace drover::templates
