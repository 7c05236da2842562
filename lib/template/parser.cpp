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

// The template variables in scope. Lookups use a set, since a template can declare and use 100,000 of them.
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
        std::vector<Statement> statements;
        while (peek().kind != Tok::End) {
            std::string ended;
            auto statement = this->statement(ended, true);
            if (!ended.empty()) fail("unexpected " + ended);
            if (statement) statements.push_back(std::move(*statement));
        }
        define("", std::move(statements));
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
            // Omit " in action" if the message already ends in "action", as "unclosed action" does.
            const bool action = ends_with(token.text, " action");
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
        // Charge the rendering budget, because the `sockaddr` function parses a template while another is
        // rendered.
        spend_bytes(sizeof(Statement) + sizeof(Operand));
        if (++nodes_ > kNodesMax) fail(fmt::format("the template has more than {} parts", kNodesMax));
    }

    struct DepthGuard {
        explicit DepthGuard(Parser& p) : parser(p) {
            if (++parser.depth_ > kNestingMax) parser.fail("nested too deeply");
        }
        ~DepthGuard() { --parser.depth_; }
        DepthGuard(const DepthGuard&) = delete;
        Parser& parser;
    };

    // ---- blocks

    // Parses up to {{end}} or {{else}}, and stores which it was in `ended`.
    std::vector<Statement> list(std::string& ended) {
        const DepthGuard guard(*this);
        std::vector<Statement> statements;
        while (peek_word().kind != Tok::End) {
            auto statement = this->statement(ended, false);
            if (!ended.empty()) return statements;
            if (statement) statements.push_back(std::move(*statement));
        }
        fail("unexpected EOF");
    }

    // Parses one statement. Returns nullopt for {{define}}, {{else}} and {{end}}, which add no statement to
    // the current block. {{define}} is only allowed at the top level, where `top` is true.
    std::optional<Statement> statement(std::string& ended, bool top) {
        count();
        auto token = next_word();
        if (token.kind == Tok::Text)
            return Statement{Statement::Text, token.at, std::move(token.text), {}, {}, {}};
        if (token.kind != Tok::Open) unexpected(token, "input");
        action_line_ = token.line;
        if (top && peek_word().kind == Tok::Word && peek().text == "define") {
            next();
            action_line_ = 0;
            definition();
            return std::nullopt;
        }
        auto statement = action(ended);
        action_line_ = 0;
        return statement;
    }

    std::optional<Statement> action(std::string& ended) {
        const auto at = peek_word().at;
        const auto word = is_keyword(peek()) ? peek().text : "";
        if (word.empty() || word == "nil" || word == "define")
            return Statement{Statement::Print, at, "", pipeline("command", Tok::Close), {}, {}};
        next();
        if (word == "if") return branch(Statement::If, at, word);
        if (word == "with") return branch(Statement::With, at, word);
        if (word == "range") return branch(Statement::Range, at, word);
        if (word == "template" || word == "block") return invocation(word);
        if (word == "break" || word == "continue") {
            if (const auto token = next_word(); token.kind != Tok::Close)
                unexpected(token, "{{" + word + "}}");
            if (ranges_ == 0) fail("{{" + word + "}} outside {{range}}");
            return Statement{word == "break" ? Statement::Break : Statement::Continue, at, "", {}, {}, {}};
        }
        ended = "{{" + word + "}}";
        // In "else if" and "else with", leave the rest of the action for branch() to parse.
        const bool chained =
            word == "else" && peek_word().kind == Tok::Word && (peek().text == "if" || peek().text == "with");
        if (chained) return std::nullopt;
        if (const auto token = next_word(); token.kind != Tok::Close) unexpected(token, word);
        return std::nullopt;
    }

    Statement branch(Statement::Kind kind, size_t at, const std::string& word) {
        const auto variables = variables_.size();
        Statement statement{kind, at, "", pipeline(word, Tok::Close), {}, {}};
        ranges_ += kind == Statement::Range ? 1 : 0;
        std::string ended;
        statement.body = list(ended);
        ranges_ -= kind == Statement::Range ? 1 : 0;
        if (ended == "{{else}}") {
            const bool chained = kind != Statement::Range && peek().kind == Tok::Word && peek().text == word;
            if (chained) {
                const DepthGuard guard(*this);
                const auto inner = next();
                // The nested branch() consumes the {{end}} that closes the whole chain.
                statement.otherwise.push_back(branch(kind, inner.at, word));
            } else {
                ended.clear();
                statement.otherwise = list(ended);
                if (ended != "{{end}}") fail("expected end; found " + ended);
            }
        }
        variables_.truncate(variables);
        return statement;
    }

    std::string template_name(std::string_view context) {
        auto token = next_word();
        if (token.kind != Tok::Quoted && token.kind != Tok::Raw) unexpected(token, context);
        return unquote(token);
    }

    std::string unquote(const Token& token) const {
        auto text = unquoted(token.text);
        if (!text) fail("invalid syntax");
        return std::move(*text);
    }

    // Parses {{template "name" pipeline}} or {{block "name" pipeline}}...{{end}}.
    Statement invocation(const std::string& word) {
        const auto context = word + " clause";
        Statement statement{Statement::Invoke, peek_word().at, template_name(context), {}, {}, {}};
        if (word == "template" && peek_word().kind == Tok::Close)
            next();
        else
            statement.pipeline = pipeline(context, Tok::Close);
        if (word == "block") body_of(statement.text, context);
        return statement;
    }

    void definition() {
        const std::string context = "define clause";
        const auto name = template_name(context);
        if (const auto token = next_word(); token.kind != Tok::Close) unexpected(token, context);
        body_of(name, context);
    }

    // Parses the body of a named template, in a new scope that hides the enclosing variables.
    void body_of(const std::string& name, const std::string& context) {
        auto variables = std::exchange(variables_, {});
        const auto ranges = std::exchange(ranges_, 0);
        std::string ended;
        auto statements = list(ended);
        if (ended != "{{end}}") fail(fmt::format("unexpected {} in {}", ended, context));
        variables_ = std::move(variables);
        ranges_ = ranges;
        define(name, std::move(statements));
    }

    static bool is_empty(const std::vector<Statement>& statements) {
        return std::all_of(statements.begin(), statements.end(), [](const Statement& statement) {
            return statement.kind == Statement::Text && trim(statement.text).empty();
        });
    }

    void define(const std::string& name, std::vector<Statement> statements) {
        auto& known = syntax_.definitions[name];
        if (is_empty(known))
            known = std::move(statements);
        else if (!is_empty(statements))
            fail(fmt::format("template: multiple definition of template {}", go_quoted(name)));
    }

    // ---- pipelines

    Pipeline pipeline(const std::string& context, Tok end) {
        const DepthGuard guard(*this);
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
            const auto& first = out.commands[i].operands[0];
            if (first.names.empty() && first.kind >= Operand::Dot)
                fail(fmt::format("non executable command in pipeline stage {}", i + 1));
        }
        return out;
    }

    void declarations(Pipeline& out, const std::string& context) {
        while (peek_word().kind == Tok::Variable) {
            auto variable = next();
            // Look past a space for `=`, `:=` or `,`. Without one, as in `$x foo`, push the tokens back.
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
            if (auto operand = this->operand()) out.operands.push_back(std::move(*operand));
            auto token = next();
            if (token.kind == Tok::Space) continue;
            if (token.kind == Tok::Close || token.kind == Tok::CloseParen)
                back(std::move(token));
            else if (token.kind != Tok::Pipe)
                unexpected(token, "operand");
            break;
        }
        if (out.operands.empty()) fail("empty command");
        return out;
    }

    // Parses a term and its chain of field accesses.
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
            out.integer = point.value;
            out.unsigned_integer = point.value;
            out.real = point.value;
            out.value = Value(int64_t{point.value}, kInt);
            return;
        }
        out.unsigned_integer = parse_uint64(token.text, 0);
        out.integer = parse_int64(token.text, 0);
        if (out.integer)
            out.real = static_cast<double>(*out.integer);
        else if (out.unsigned_integer)
            out.real = static_cast<double>(*out.unsigned_integer);
        else
            out.real = parse_float64(token.text);
        if (!out.real) fail("illegal number syntax: " + go_quoted(token.text));
        const bool fraction =
            token.text.find_first_of(".eEpP") != std::string::npos && !starts_with(token.text, "0x");
        if (!out.integer && !out.unsigned_integer && !fraction)
            fail("integer overflow: " + go_quoted(token.text));
        // A float literal such as 1e3 is also valid as an integer, if it is a whole number below 2^63.
        constexpr double kIntegerMax = 9223372036854775808.0;
        if (!out.integer && *out.real >= -kIntegerMax && *out.real < kIntegerMax &&
            *out.real == std::trunc(*out.real))
            out.integer = static_cast<int64_t>(*out.real);
        if (!out.unsigned_integer && out.integer && *out.integer >= 0)
            out.unsigned_integer = static_cast<uint64_t>(*out.integer);
        if (fraction)
            out.value = *out.real;
        else if (out.integer)
            out.value = Value(*out.integer, kInt);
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
    size_t nodes_ = 0;
};

}  // namespace

std::shared_ptr<const Syntax> parse(std::string text, std::string_view open, std::string_view close,
                                    const FindFunction& find) {
    if (text.size() > kSourceBytesMax)
        throw Failure{
            fmt::format("the template has {} bytes, the limit is {}", text.size(), kSourceBytesMax)};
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
    for (const auto& word : command.operands) {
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
