// SPDX-License-Identifier: Apache-2.0
#include "template/parser.h"

#include <charconv>
#include <deque>
#include <set>

#include <fmt/format.h>

#include "base/strings.h"
#include "base/unicode.h"
#include "template/budget.h"
#include "template/lexer.h"
#include "template/limits.h"
#include "template/literal.h"
#include "template/print.h"

namespace drover::templates {
namespace {

// The declared variables. Indexed, since a template can declare and use 100,000 of them.
class VariableScope {
 public:
    size_t size() const { return in_order_.size(); }
    bool contains(const std::string& name) const { return name == "$" || names_.contains(name); }
    void add(const std::string& name) {
        if (names_.insert(name).second) in_order_.push_back(name);
    }
    void truncate(size_t size) {
        for (; in_order_.size() > size; in_order_.pop_back()) names_.erase(in_order_.back());
    }

 private:
    std::vector<std::string> in_order_;
    std::set<std::string> names_;
};

class Parser {
 public:
    Parser(Syntax& syntax, std::string_view open, std::string_view close, const FindFunction& find)
        : syntax_(syntax), lexer_(syntax.source, open, close), find_(find) {}

    void run() {
        std::vector<Piece> pieces;
        while (peek().kind != Tok::End) {
            std::string ended;
            auto piece = this->piece(ended, true);
            if (!ended.empty()) fail("unexpected " + ended);
            if (piece) pieces.push_back(std::move(*piece));
        }
        define("", std::move(pieces));
    }

 private:
    // ---- tokens

    Token next() {
        if (pending_.empty()) {
            auto token = lexer_.next();
            line_ = token.line;
            return token;
        }
        auto token = std::move(pending_.front());
        pending_.pop_front();
        return token;
    }
    void back(Token token) { pending_.push_front(std::move(token)); }
    const Token& peek() {
        if (pending_.empty()) back(next());
        return pending_.front();
    }
    Token next_word() {
        auto token = next();
        if (token.kind == Tok::Space) token = next();
        return token;
    }
    const Token& peek_word() {
        if (peek().kind == Tok::Space) next();
        return peek();
    }

    [[noreturn]] void fail(const std::string& what) const {
        throw Failure{fmt::format("template: :{}: {}", line_, what)};
    }

    static bool is_keyword(const Token& token) {
        constexpr std::string_view kWords[] = {"block", "break", "continue", "define",   "else", "end",
                                               "if",    "nil",   "range",    "template", "with"};
        return token.kind == Tok::Word &&
               std::find(std::begin(kWords), std::end(kWords), token.text) != std::end(kWords);
    }

    [[noreturn]] void unexpected(const Token& token, std::string_view context) const {
        if (token.kind == Tok::Error) {
            if (action_line_ == 0 || action_line_ == token.line) fail(token.text);
            const bool action = ends_with(token.text, " action");  // not "unclosed action in action"
            fail(fmt::format("{}{} started at :{}", token.text, action ? "" : " in action", action_line_));
        }
        std::string text = "EOF";
        if (is_keyword(token) || token.kind == Tok::Dot)
            text = "<" + token.text + ">";
        else if (token.kind != Tok::End)
            text =
                token.text.size() > 10 ? go_quoted(token.text.substr(0, 10)) + "..." : go_quoted(token.text);
        fail(fmt::format("unexpected {} in {}", text, context));
    }

    void count() {
        spend_bytes(sizeof(Piece) + sizeof(Operand));  // `sockaddr` parses during a rendering
        if (++pieces_ > kPiecesMax) fail(fmt::format("the template has more than {} parts", kPiecesMax));
    }

    struct Deeper {
        explicit Deeper(Parser& p) : parser(p) {
            if (++parser.depth_ > kNestingMax) parser.fail("nested too deeply");
        }
        ~Deeper() { --parser.depth_; }
        Deeper(const Deeper&) = delete;
        Parser& parser;
    };

    // ---- blocks

    // Up to {{end}} or {{else}}, which is named in `ended`.
    std::vector<Piece> list(std::string& ended) {
        const Deeper deeper(*this);
        std::vector<Piece> pieces;
        while (peek_word().kind != Tok::End) {
            auto piece = this->piece(ended, false);
            if (!ended.empty()) return pieces;
            if (piece) pieces.push_back(std::move(*piece));
        }
        fail("unexpected EOF");
    }

    // Nothing for a `define` and at an end. On the top level only may parts be defined.
    std::optional<Piece> piece(std::string& ended, bool top) {
        count();
        auto token = next_word();
        if (token.kind == Tok::Text) return Piece{Piece::Text, token.at, std::move(token.text), {}, {}, {}};
        if (token.kind != Tok::Open) unexpected(token, "input");
        action_line_ = token.line;
        if (top && peek_word().kind == Tok::Word && peek().text == "define") {
            next();
            action_line_ = 0;
            definition();
            return std::nullopt;
        }
        auto piece = action(ended);
        action_line_ = 0;
        return piece;
    }

    std::optional<Piece> action(std::string& ended) {
        const auto at = peek_word().at;
        const auto word = is_keyword(peek()) ? peek().text : "";
        if (word.empty() || word == "nil" || word == "define")
            return Piece{Piece::Print, at, "", pipeline("command", Tok::Close), {}, {}};
        next();
        if (word == "if") return branch(Piece::If, at, word);
        if (word == "with") return branch(Piece::With, at, word);
        if (word == "range") return branch(Piece::Range, at, word);
        if (word == "template" || word == "block") return part(word);
        if (word == "break" || word == "continue") {
            if (const auto token = next_word(); token.kind != Tok::Close)
                unexpected(token, "{{" + word + "}}");
            if (ranges_ == 0) fail("{{" + word + "}} outside {{range}}");
            return Piece{word == "break" ? Piece::Break : Piece::Continue, at, "", {}, {}, {}};
        }
        ended = "{{" + word + "}}";
        // "else if" and "else with" stay for branch().
        const bool chained =
            word == "else" && peek_word().kind == Tok::Word && (peek().text == "if" || peek().text == "with");
        if (chained) return std::nullopt;
        if (const auto token = next_word(); token.kind != Tok::Close) unexpected(token, word);
        return std::nullopt;
    }

    Piece branch(Piece::Kind kind, size_t at, const std::string& word) {
        const auto variables = variables_.size();
        Piece piece{kind, at, "", pipeline(word, Tok::Close), {}, {}};
        ranges_ += kind == Piece::Range ? 1 : 0;
        std::string ended;
        piece.body = list(ended);
        ranges_ -= kind == Piece::Range ? 1 : 0;
        if (ended == "{{else}}") {
            const bool chained = kind != Piece::Range && peek().kind == Tok::Word && peek().text == word;
            if (chained) {
                const Deeper deeper(*this);
                const auto inner = next();
                piece.otherwise.push_back(branch(kind, inner.at, word));  // it takes the {{end}}
            } else {
                ended.clear();
                piece.otherwise = list(ended);
                if (ended != "{{end}}") fail("expected end; found " + ended);
            }
        }
        variables_.truncate(variables);
        return piece;
    }

    std::string part_name(std::string_view context) {
        auto token = next_word();
        if (token.kind != Tok::Quoted && token.kind != Tok::Raw) unexpected(token, context);
        return unquote(token);
    }

    std::string unquote(const Token& token) const {
        auto text = unquoted(token.text);
        if (!text) fail("invalid syntax");
        return std::move(*text);
    }

    // {{template "name" pipeline}} and {{block "name" pipeline}}...{{end}}.
    Piece part(const std::string& word) {
        const auto context = word + " clause";
        Piece piece{Piece::Part, peek_word().at, part_name(context), {}, {}, {}};
        if (word == "template" && peek_word().kind == Tok::Close)
            next();
        else
            piece.pipeline = pipeline(context, Tok::Close);
        if (word == "block") body_of(piece.text, context);
        return piece;
    }

    void definition() {
        const std::string context = "define clause";
        const auto name = part_name(context);
        if (const auto token = next_word(); token.kind != Tok::Close) unexpected(token, context);
        body_of(name, context);
    }

    // A part knows no variables of what is around it.
    void body_of(const std::string& name, const std::string& context) {
        auto variables = std::exchange(variables_, {});
        const auto ranges = std::exchange(ranges_, 0);
        std::string ended;
        auto pieces = list(ended);
        if (ended != "{{end}}") fail(fmt::format("unexpected {} in {}", ended, context));
        variables_ = std::move(variables);
        ranges_ = ranges;
        define(name, std::move(pieces));
    }

    static bool is_empty(const std::vector<Piece>& pieces) {
        return std::all_of(pieces.begin(), pieces.end(), [](const Piece& piece) {
            return piece.kind == Piece::Text && trim(piece.text).empty();
        });
    }

    void define(const std::string& name, std::vector<Piece> pieces) {
        auto& known = syntax_.parts[name];
        if (is_empty(known))
            known = std::move(pieces);
        else if (!is_empty(pieces))
            fail(fmt::format("template: multiple definition of template {}", go_quoted(name)));
    }

    // ---- pipelines

    Pipeline pipeline(const std::string& context, Tok end) {
        const Deeper deeper(*this);
        Pipeline out;
        out.at = peek_word().at;
        declarations(out, context);
        for (;;) {
            auto token = next_word();
            if (token.kind == end) break;
            const bool starts = token.kind >= Tok::Word || token.kind == Tok::OpenParen;
            if (!starts || (is_keyword(token) && token.text != "nil")) unexpected(token, context);
            back(std::move(token));
            out.commands.push_back(command());
        }
        if (out.commands.empty()) fail("missing value for " + context);
        for (size_t i = 1; i < out.commands.size(); ++i) {
            const auto& first = out.commands[i].words[0];
            if (first.names.empty() && first.kind >= Operand::Dot)
                fail(fmt::format("non executable command in pipeline stage {}", i + 1));
        }
        return out;
    }

    void declarations(Pipeline& out, const std::string& context) {
        while (peek_word().kind == Tok::Variable) {
            auto variable = next();
            // "$x foo" needs the blank back.
            const bool blank = peek().kind == Tok::Space;
            const auto after = blank ? next() : Token();
            const auto kind = peek().kind;
            if (kind != Tok::Assign && kind != Tok::Declare && kind != Tok::Comma) {
                if (blank) back(after);
                back(std::move(variable));
                return;
            }
            next();
            out.variables.push_back(variable.text);
            variables_.add(variable.text);
            if (kind != Tok::Comma) {
                out.declares = kind == Tok::Declare;
                return;
            }
            if (context != "range" || out.variables.size() == 2) fail("too many declarations in " + context);
            const auto next_kind = peek_word().kind;
            if (next_kind != Tok::Variable && next_kind != Tok::Close && next_kind != Tok::CloseParen)
                fail("range can only initialize variables");
        }
    }

    Command command() {
        Command out;
        out.at = peek_word().at;
        for (;;) {
            peek_word();
            if (auto operand = this->operand()) out.words.push_back(std::move(*operand));
            auto token = next();
            if (token.kind == Tok::Space) continue;
            if (token.kind == Tok::Close || token.kind == Tok::CloseParen)
                back(std::move(token));
            else if (token.kind != Tok::Pipe)
                unexpected(token, "operand");
            break;
        }
        if (out.words.empty()) fail("empty command");
        return out;
    }

    // A term and the fields behind it.
    std::optional<Operand> operand() {
        auto term = this->term();
        if (!term || peek().kind != Tok::Field) return term;
        if (term->kind >= Operand::Dot) fail("unexpected . after term " + go_quoted(term->source));
        term->at = peek().at;
        while (peek().kind == Tok::Field) {
            count();
            term->names.push_back(next().text.substr(1));
        }
        return term;
    }

    std::optional<Operand> term() {
        count();
        auto token = next_word();
        Operand out;
        out.at = token.at;
        out.source = token.text;
        switch (token.kind) {
            case Tok::Word:
                if (token.text == "nil") return out;
                if (is_keyword(token)) break;
                out.kind = Operand::Call;
                out.function = find_(token.text);
                if (!out.function) fail(fmt::format("function {} not defined", go_quoted(token.text)));
                return out;
            case Tok::Dot:
                out.kind = Operand::Dot;
                return out;
            case Tok::Variable:
                out.kind = Operand::Variable;
                if (!variables_.contains(token.text))
                    fail(fmt::format("undefined variable {}", go_quoted(token.text)));
                return out;
            case Tok::Field:
                out.kind = Operand::Field;
                out.names.push_back(token.text.substr(1));
                out.source.clear();
                return out;
            case Tok::Bool:
                out.kind = Operand::Bool;
                out.value = token.text == "true";
                return out;
            case Tok::Number:
            case Tok::Character:
                read_number(token, out);
                return out;
            case Tok::Quoted:
            case Tok::Raw:
                out.kind = Operand::Text;
                out.value = unquote(token);
                return out;
            case Tok::OpenParen:
                out.kind = Operand::Pipe;
                out.pipe =
                    std::make_shared<const Pipeline>(pipeline("parenthesized pipeline", Tok::CloseParen));
                out.at = out.pipe->at;
                return out;
            default:
                break;
        }
        back(std::move(token));
        return std::nullopt;
    }

    void read_number(const Token& token, Operand& out) const {
        out.kind = Operand::Number;
        if (token.kind == Tok::Character) {
            const auto text = unquoted(token.text);
            const auto point = text ? decode_utf8(*text, 0) : CodePoint();
            if (!text || point.length != text->size() || text->empty())
                fail("malformed character constant: " + token.text);
            out.whole = point.value;
            out.natural = point.value;
            out.real = point.value;
            out.value = Value(int64_t{point.value}, kInt);
            return;
        }
        out.natural = parse_natural(token.text, 0);
        out.whole = parse_whole(token.text, 0);
        if (out.whole)
            out.real = static_cast<double>(*out.whole);
        else if (out.natural)
            out.real = static_cast<double>(*out.natural);
        else
            out.real = parse_real(token.text);
        if (!out.real) fail("illegal number syntax: " + go_quoted(token.text));
        const bool fraction =
            token.text.find_first_of(".eEpP") != std::string::npos && !starts_with(token.text, "0x");
        if (!out.whole && !out.natural && !fraction) fail("integer overflow: " + go_quoted(token.text));
        constexpr double kWholeMax = 9223372036854775808.0;  // 1e3 is a whole number where one is wanted
        if (!out.whole && *out.real >= -kWholeMax && *out.real < kWholeMax &&
            *out.real == std::trunc(*out.real))
            out.whole = static_cast<int64_t>(*out.real);
        if (!out.natural && out.whole && *out.whole >= 0) out.natural = static_cast<uint64_t>(*out.whole);
        if (fraction)
            out.value = *out.real;
        else if (out.whole)
            out.value = Value(*out.whole, kInt);
    }

    Syntax& syntax_;
    Lexer lexer_;
    const FindFunction& find_;
    std::deque<Token> pending_;
    VariableScope variables_;
    int line_ = 1;
    int action_line_ = 0;
    int ranges_ = 0;
    int depth_ = 0;
    size_t pieces_ = 0;
};

}  // namespace

std::shared_ptr<const Syntax> parse(std::string text, std::string_view open, std::string_view close,
                                    const FindFunction& find) {
    if (text.size() > kSourceBytesMax)
        throw Failure{
            fmt::format("the template has {} bytes: {} at most are read", text.size(), kSourceBytesMax)};
    auto syntax = std::make_shared<Syntax>();
    syntax->source = std::move(text);
    Parser(*syntax, open, close, find).run();
    return syntax;
}

std::string source_of(const Operand& operand) {
    auto text = operand.kind == Operand::Pipe ? source_of(*operand.pipe) : operand.source;
    if (operand.kind == Operand::Pipe && !operand.names.empty()) text = "(" + text + ")";
    for (const auto& name : operand.names) text += "." + name;
    return text;
}

std::string source_of(const Command& command) {
    std::string text;
    for (const auto& word : command.words) {
        if (!text.empty()) text += ' ';
        const bool parentheses = word.kind == Operand::Pipe && word.names.empty();
        text += parentheses ? "(" + source_of(word) + ")" : source_of(word);
    }
    return text;
}

std::string source_of(const Pipeline& pipeline) {
    std::string text;
    for (const auto& variable : pipeline.variables) text += (text.empty() ? "" : ", ") + variable;
    if (!text.empty()) text += pipeline.declares ? " := " : " = ";
    for (size_t i = 0; i < pipeline.commands.size(); ++i)
        text += (i > 0 ? " | " : "") + source_of(pipeline.commands[i]);
    return text;
}

}  // namespace drover::templates
