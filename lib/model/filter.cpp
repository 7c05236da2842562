// SPDX-License-Identifier: Apache-2.0
#include "model/filter.h"

#include <google/protobuf/message.h>

#include "base/clock.h"
#include "base/regex.h"
#include "base/strings.h"
#include "base/substring.h"
#include "model/field_path.h"

namespace drover::model {

struct Filter::Term {
    enum Kind { And, Or, Not, Equal, NotEqual, In, NotIn, Matches, NotMatches, Empty, NotEmpty } kind = And;
    size_t view = 0;
    FieldPath field;
    std::string value;
    std::optional<Regex> pattern;
    std::vector<std::shared_ptr<const Term>> parts;
};

namespace {

using Term = Filter::Term;
using TermPtr = std::shared_ptr<const Term>;

constexpr size_t kDepthMax = 64;
constexpr size_t kBytesMax = 64 << 10;
constexpr size_t kPatternsMax = 100;  // each can cache a megabyte of states while it searches
// Steps, as in Regex::search_steps, only decide when to read the clock.
constexpr uint64_t kStepsPerValue = 100;
constexpr uint64_t kStepsPerClockRead = 20'000;

struct Token {
    enum Kind { Word, Text, Symbol, End } kind = End;
    std::string text;
    size_t at = 0;
};

class Parser {
 public:
    Parser(std::string_view text, std::span<const Filter::View> views) : text_(text), views_(views) {}

    Result<TermPtr> run() {
        DROVER_CHECK(tokenize());
        DROVER_TRY(auto term, either(0));
        if (now().kind != Token::End) return unexpected("the end");
        return term;
    }

 private:
    Error bad(std::string_view what, size_t at) const {
        return make_error(Code::InvalidArgument, "failed to read filter expression: {} at column {}", what,
                          at + 1);
    }
    Error unexpected(std::string_view wanted) const {
        return bad(fmt::format("found {}, expected {}",
                               now().kind == Token::End ? "the end" : "\"" + now().text + "\"", wanted),
                   now().at);
    }

    Status tokenize() {
        static constexpr std::string_view kSymbols = "()[].";
        for (size_t i = 0; i < text_.size();) {
            const char c = text_[i];
            const size_t start = i;
            if (std::isspace(static_cast<unsigned char>(c))) {
                ++i;
            } else if (c == '"' || c == '`') {
                std::string value;
                for (++i; i < text_.size() && text_[i] != c; ++i) {
                    if (c == '"' && text_[i] == '\\' && i + 1 < text_.size()) ++i;
                    value.push_back(text_[i]);
                }
                if (i++ >= text_.size()) return bad("an unterminated string", start);
                tokens_.push_back({Token::Text, std::move(value), start});
            } else if (text_.substr(i, 2) == "==" || text_.substr(i, 2) == "!=") {
                tokens_.push_back({Token::Symbol, std::string(text_.substr(i, 2)), start});
                i += 2;
            } else if (kSymbols.find(c) != kSymbols.npos) {
                tokens_.push_back({Token::Symbol, std::string(1, c), start});
                ++i;
            } else {
                while (i < text_.size() && (std::isalnum(static_cast<unsigned char>(text_[i])) ||
                                            text_[i] == '_' || text_[i] == '-' || text_[i] == '/'))
                    ++i;
                if (i == start) return bad(fmt::format("found \"{}\"", c), start);
                tokens_.push_back({Token::Word, std::string(text_.substr(start, i - start)), start});
            }
        }
        tokens_.push_back({Token::End, "", text_.size()});
        return {};
    }

    const Token& now() const { return tokens_[next_]; }
    bool take(Token::Kind kind, std::string_view text) {
        if (now().kind != kind || now().text != text) return false;
        ++next_;
        return true;
    }
    bool word(std::string_view text) { return take(Token::Word, text); }

    Result<TermPtr> either(size_t depth) {
        if (depth > kDepthMax) return bad("nested too deeply", now().at);
        std::vector<TermPtr> parts;
        do {
            DROVER_TRY(auto part, both(depth));
            parts.push_back(std::move(part));
        } while (word("or"));
        return join_terms(Term::Or, std::move(parts));
    }

    Result<TermPtr> both(size_t depth) {
        std::vector<TermPtr> parts;
        do {
            DROVER_TRY(auto part, one(depth));
            parts.push_back(std::move(part));
        } while (word("and"));
        return join_terms(Term::And, std::move(parts));
    }

    static TermPtr join_terms(Term::Kind kind, std::vector<TermPtr> parts) {
        if (parts.size() == 1) return parts[0];
        Term term;
        term.kind = kind;
        term.parts = std::move(parts);
        return std::make_shared<const Term>(std::move(term));
    }

    Result<TermPtr> one(size_t depth) {
        if (depth > kDepthMax) return bad("nested too deeply", now().at);
        if (word("not")) {
            DROVER_TRY(auto inner, one(depth + 1));
            Term term;
            term.kind = Term::Not;
            term.parts = {std::move(inner)};
            return std::make_shared<const Term>(std::move(term));
        }
        if (take(Token::Symbol, "(")) {
            DROVER_TRY(auto inner, either(depth + 1));
            if (!take(Token::Symbol, ")")) return unexpected("\")\"");
            return inner;
        }
        return match();
    }

    Result<TermPtr> match() {
        Term term;
        // value in Selector
        if (now().kind == Token::Text ||
            (now().kind == Token::Word && tokens_[next_ + 1].kind == Token::Word &&
             (tokens_[next_ + 1].text == "in" || tokens_[next_ + 1].text == "not") && !contains_ahead())) {
            term.value = tokens_[next_++].text;
            const bool inverted = word("not");
            if (!word("in")) return unexpected("\"in\"");
            term.kind = inverted ? Term::NotIn : Term::In;
            DROVER_TRY(const auto selected, selector());
            return finished(std::move(term), selected);
        }
        DROVER_TRY(const auto selected, selector());
        if (word("is")) {
            term.kind = word("not") ? Term::NotEmpty : Term::Empty;
            if (!word("empty") && !word("nil")) return unexpected("\"empty\" or \"nil\"");
            return finished(std::move(term), selected);
        }
        if (take(Token::Symbol, "=="))
            term.kind = Term::Equal;
        else if (take(Token::Symbol, "!="))
            term.kind = Term::NotEqual;
        else if (word("contains"))
            term.kind = Term::In;
        else if (word("matches"))
            term.kind = Term::Matches;
        else if (word("not")) {
            if (word("contains"))
                term.kind = Term::NotIn;
            else if (word("matches"))
                term.kind = Term::NotMatches;
            else
                return unexpected("\"contains\" or \"matches\"");
        } else {
            return unexpected("a comparison (==, !=, contains, matches, is empty)");
        }
        if (now().kind != Token::Text && now().kind != Token::Word) return unexpected("a value");
        term.value = tokens_[next_++].text;
        if (term.kind == Term::Matches || term.kind == Term::NotMatches) {
            if (++patterns_ > kPatternsMax)
                return bad(fmt::format("more than {} regular expressions", kPatternsMax), selected.at);
            auto pattern = regex_budget_.compile(term.value);
            if (!pattern && pattern.error().code() == Code::ResourceExhausted)
                return bad(pattern.error().message(), selected.at);
            if (!pattern)
                return bad(fmt::format("\"{}\" is not a valid regular expression", term.value), now().at);
            term.pattern = std::move(*pattern);
        }
        return finished(std::move(term), selected);
    }

    struct Selector {
        std::vector<std::string> names;
        size_t at = 0;
    };

    // Finds the field in the first view that has it and can answer.
    Result<TermPtr> finished(Term term, const Selector& selected) {
        std::optional<Error> first;
        for (size_t view = 0; view < views_.size(); ++view) {
            auto names = selected.names;
            if (!views_[view].under.empty()) {
                if (names.size() < 2 || names[0] != views_[view].under) continue;
                names.erase(names.begin());
            }
            auto field = FieldPath::find(*views_[view].type, names);
            const auto fits = field ? fit(term, *field, selected) : Status(field.error());
            if (fits) {
                term.view = view;
                term.field = std::move(*field);
                return std::make_shared<const Term>(std::move(term));
            }
            if (!first) first = fits.error();
        }
        return bad(first ? first->message() : "there is nothing to filter", selected.at);
    }

    // Whether the field can be compared so; writes the value as the field's are written.
    static Status fit(Term& term, const FieldPath& field, const Selector& selected) {
        using End = FieldPath::End;
        if (term.kind == Term::Empty || term.kind == Term::NotEmpty) return {};
        auto refuse = [&](std::string_view what) {
            return make_error(Code::InvalidArgument, "\"{}\" is {}", join(selected.names, "."), what);
        };
        if (field.end() == End::Object)
            return refuse("an object: expected one of its fields, or \"is empty\"");
        if (term.pattern) return {};
        if (field.end() == End::Bool) {
            const auto value = to_lower(term.value);
            if (value != "true" && value != "false")
                return refuse("true or false, not \"" + term.value + "\"");
            term.value = value;
        }
        if (field.end() == End::Number && (term.kind == Term::Equal || term.kind == Term::NotEqual)) {
            const auto whole = parse_int(term.value);
            const auto real = parse_double(term.value);
            if (!real) return refuse("a number, not \"" + term.value + "\"");
            if (whole)
                term.value = fmt::format("{}", *whole);
            else if (!parse_uint(term.value))
                term.value = fmt::format("{}", *real);
        }
        return {};
    }

    // `Name not matches x` and `Name not contains x` begin like `web not in Tags`.
    bool contains_ahead() const {
        return tokens_[next_ + 1].text == "not" && tokens_[next_ + 2].text != "in";
    }

    Result<Selector> selector() {
        if (now().kind != Token::Word) return unexpected("a field");
        Selector out;
        out.at = now().at;
        out.names.push_back(tokens_[next_++].text);
        for (;;) {
            if (take(Token::Symbol, ".")) {
                if (now().kind != Token::Word) return unexpected("a field");
                out.names.push_back(tokens_[next_++].text);
            } else if (take(Token::Symbol, "[")) {
                if (now().kind != Token::Text) return unexpected("a key in quotes");
                out.names.push_back(tokens_[next_++].text);
                if (!take(Token::Symbol, "]")) return unexpected("\"]\"");
            } else {
                return out;
            }
        }
    }

    std::string_view text_;
    std::span<const Filter::View> views_;
    std::vector<Token> tokens_;
    size_t next_ = 0;
    RegexBudget regex_budget_;
    size_t patterns_ = 0;
};

}  // namespace

bool Filter::spend(uint64_t steps) {
    steps_since_clock_ += steps;
    if (status_ && steps_since_clock_ >= kStepsPerClockRead) {
        steps_since_clock_ = 0;
        if (thread_cpu_now() - started_ns_ >= cpu_ns_max_)
            status_ = make_error(Code::InvalidArgument,
                                 "the filter exceeds the limit of {} of CPU time: simplify it, or narrow the "
                                 "list with a prefix or a page size",
                                 format_duration(cpu_ns_max_));
    }
    return status_.has_value();
}

bool Filter::search(const Term& term, const std::string& text) {
    if (!spend(term.pattern->search_steps(text.size()))) return false;
    const auto found = term.pattern->matches(text);
    if (!found) status_ = make_error(Code::InvalidArgument, "filter: {}", found.error().message());
    return found.value_or(false);
}

bool Filter::evaluate(const Term& term, const Messages& item) {
    if (!spend(kStepsPerValue)) return false;
    const auto holds = [&](const TermPtr& part) { return evaluate(*part, item); };
    if (term.kind == Term::And) return std::all_of(term.parts.begin(), term.parts.end(), holds);
    if (term.kind == Term::Or) return std::any_of(term.parts.begin(), term.parts.end(), holds);
    if (term.kind == Term::Not) return !holds(term.parts[0]);
    auto& message = messages_[term.view];
    if (!message) message = item(term.view);
    return compare(term, *message);
}

bool Filter::compare(const Term& term, const google::protobuf::Message& message) {
    const auto found = term.field.read(message);
    for (const auto& text : found.texts)
        if (!spend(kStepsPerValue + text.size())) return false;
    auto any = [&](auto&& test) { return std::any_of(found.texts.begin(), found.texts.end(), test); };
    switch (term.kind) {
        case Term::Equal:
            return any([&](const std::string& t) { return t == term.value; });
        case Term::NotEqual:
            return !any([&](const std::string& t) { return t == term.value; });
        case Term::In:
        case Term::NotIn: {
            const bool in = any([&](const std::string& t) {
                return found.list ? t == term.value : find_substring(t, term.value) != std::string::npos;
            });
            return in == (term.kind == Term::In);
        }
        case Term::Matches:
        case Term::NotMatches: {
            const bool matches = any([&](const std::string& t) { return search(term, t); });
            return matches == (term.kind == Term::Matches);
        }
        default: {
            const bool object = term.field.end() == FieldPath::End::Object;
            const bool empty = found.texts.empty() || (!found.list && !object && found.texts[0].empty());
            return empty == (term.kind == Term::Empty);
        }
    }
}

Result<Filter> Filter::parse(std::string_view text, std::span<const View> views, int64_t cpu_ns_max) {
    Filter filter;
    if (trim(text).empty()) return filter;
    if (text.size() > kBytesMax)
        return make_error(Code::InvalidArgument, "failed to read filter expression: longer than {} bytes",
                          kBytesMax);
    filter.cpu_ns_max_ = cpu_ns_max;
    filter.started_ns_ = thread_cpu_now();
    filter.messages_.resize(views.size());
    DROVER_TRY(filter.root_, Parser(text, views).run());
    return filter;
}

bool Filter::matches(const Messages& item) {
    if (!root_) return true;
    const bool holds = evaluate(*root_, item);
    for (auto& message : messages_) message.reset();
    return holds && status_.has_value();
}

}  // namespace drover::model
