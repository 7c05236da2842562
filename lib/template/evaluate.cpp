// SPDX-License-Identifier: Apache-2.0
#include "template/evaluate.h"

#include <fmt/format.h>

#include "base/strings.h"
#include "template/budget.h"
#include "template/limits.h"
#include "template/print.h"

namespace drover::templates {

const Type* parameter_type(char letter) {
    switch (letter) {
        case 's':
            return &kText;
        case 'i':
            return &kInt;
        case 'l':
            return &kInt64;
        case 'f':
            return &kFloat;
        case 'b':
            return &kBool;
        case 'S':
            return &kTextList;
        case 'L':
            return &kAnyList;
        case 'M':
            return &kAnyMap;
        case 'T':
            return &kTextMap;
        default:
            return &kAny;
    }
}

namespace {

bool can_be_nil(const Type& type) {
    return type.kind == Kind::Any || type.kind == Kind::List || type.kind == Kind::Map || type.pointer;
}

bool assignable(const Type& have, const Type& want) {
    return &have == &want || have.name == want.name || have.plain == &want || want.plain == &have;
}

size_t text_size(const Value& value) {
    return value.kind() == Kind::Text && !value.is_nil() ? value.text().size() : 0;
}

// The arguments of a call: its operands, followed by the piped value if there is one.
struct Arguments {
    std::span<const Operand> operands;
    const Value* piped = nullptr;
    bool any() const { return !operands.empty() || piped; }
    size_t count() const { return operands.size() + (piped ? 1 : 0); }
};

enum class Flow { Next, Break, Continue };

class Evaluator {
 public:
    Evaluator(const Syntax& syntax, MissingKey missing_key, Run& run)
        : syntax_(syntax), missing_key_(missing_key), run_(run) {}

    // Executes a named template ("" is the main one) in a new variable scope.
    void execute(const std::string& name, const Value& data) {
        const auto found = syntax_.definitions.find(name);
        if (found == syntax_.definitions.end()) fail(fmt::format("template {} not defined", go_quoted(name)));
        auto outside = std::exchange(variables_, {{"$", data}});
        const auto outer_name = std::exchange(name_, &found->first);
        walk(found->second, data);
        variables_ = std::move(outside);
        name_ = outer_name;
    }

    std::string take_output() { return std::exchange(out_, {}); }
    void set_output(std::string text) { out_ = std::move(text); }

 private:
    struct DepthGuard {
        explicit DepthGuard(Evaluator& e) : evaluator(e) {
            if (++evaluator.depth_ > kDepthMax)
                evaluator.fail(fmt::format("exceeded maximum depth ({})", kDepthMax));
            spend(1);
        }
        ~DepthGuard() { --evaluator.depth_; }
        DepthGuard(const DepthGuard&) = delete;
        Evaluator& evaluator;
    };

    // ---- errors, which report the position of the most recently evaluated syntax node

    template <class Node>
    void at(const Node& node) {
        offset_ = node.at;
        node_ = &node;
        describe_ = [](const void* known) { return source_of(*static_cast<const Node*>(known)); };
    }

    [[noreturn]] void fail(const std::string& what) const {
        // Replace an overlong message instead of truncating it. Truncation could cut a secret in half, and
        // redaction would not recognize the remaining part.
        if (what.size() > kErrorBytesMax)
            fail(fmt::format("the error message is longer than {} KiB", kErrorBytesMax >> 10));
        if (!describe_) throw Failure{"template: " + what};
        const auto before = std::string_view(syntax_.source).substr(0, offset_);
        const auto line_start = before.rfind('\n');
        throw Failure{fmt::format("template: :{}:{}: executing {} at <{}>: {}",
                                  1 + std::count(before.begin(), before.end(), '\n'),
                                  line_start == before.npos ? offset_ : offset_ - line_start - 1,
                                  go_quoted(name_->substr(0, kErrorSourceBytesMax)),
                                  describe_(node_).substr(0, kErrorSourceBytesMax), what)};
    }

    static std::string source_of(const Statement& statement) {
        const auto pipeline = templates::source_of(statement.pipeline);
        return fmt::format("{{{{template {}{}{}}}}}", go_quoted(statement.text), pipeline.empty() ? "" : " ",
                           pipeline);
    }
    template <class Node>
    static std::string source_of(const Node& node) {
        return templates::source_of(node);
    }

    // ---- text and actions

    Flow walk(const std::vector<Statement>& statements, const Value& dot) {
        const DepthGuard guard(*this);
        const auto outside = variables_.size();
        auto flow = Flow::Next;
        for (const auto& statement : statements) {
            flow = walk_one(statement, dot);
            if (flow != Flow::Next) break;
        }
        variables_.resize(outside);
        return flow;
    }

    Flow walk_one(const Statement& statement, const Value& dot) {
        spend(1);
        switch (statement.kind) {
            case Statement::Text:
                write(statement.text);
                return Flow::Next;
            case Statement::Print: {
                const auto value = pipeline(statement.pipeline, dot);
                if (statement.pipeline.variables.empty()) write(printed(value));
                return Flow::Next;
            }
            case Statement::If:
            case Statement::With: {
                const auto outside = variables_.size();
                const auto value = pipeline(statement.pipeline, dot);
                const bool yes = truth(value);
                const auto flow = walk(yes ? statement.body : statement.otherwise,
                                       yes && statement.kind == Statement::With ? value : dot);
                variables_.resize(outside);
                return flow;
            }
            case Statement::Range:
                return range(statement, dot);
            case Statement::Invoke: {
                at(statement);
                if (!syntax_.definitions.contains(statement.text))
                    fail(fmt::format("template {} not defined", go_quoted(statement.text)));
                execute(statement.text,
                        statement.pipeline.commands.empty() ? Value() : pipeline(statement.pipeline, dot));
                return Flow::Next;
            }
            case Statement::Break:
                return Flow::Break;
            case Statement::Continue:
                return Flow::Continue;
        }
        return Flow::Next;
    }

    void write(std::string_view text) {
        if (out_.size() + text.size() > kOutputBytesMax)
            throw Failure{fmt::format("the text is longer than {} MiB", kOutputBytesMax >> 20)};
        spend_bytes(text.size());
        out_ += text;
    }

    // Executes a {{range}} loop, including any `break` and `continue` in its body.
    Flow range(const Statement& statement, const Value& dot) {
        const auto outside = variables_.size();
        const auto over = pipeline(statement.pipeline, dot);
        const auto& names = statement.pipeline.variables;
        const auto inside = variables_.size();
        bool empty = true;
        auto once = [&](const Value& key, const Value& item) {
            empty = false;
            if (statement.pipeline.declares) {
                if (!names.empty()) variables_[inside - 1].second = item;
                if (names.size() == 2) variables_[inside - 2].second = key;
            } else if (!names.empty()) {
                assign(names.back(), item);
                if (names.size() == 2) assign(names[0], key);
            }
            const auto flow = walk(statement.body, item);
            variables_.resize(inside);
            return flow != Flow::Break;
        };
        if (is_integer(over)) {
            if (names.size() == 2)
                fail(fmt::format("can't use {} to iterate over more than one variable", printed(over)));
            for (int64_t i = 0; i < as_int64(over); ++i)
                if (!once(Value(), over.kind() == Kind::Uint ? Value(static_cast<uint64_t>(i), over.type())
                                                             : Value(i, over.type())))
                    break;
        } else if (over.kind() == Kind::List) {
            for (size_t i = 0; i < over.items().size(); ++i)
                if (!once(static_cast<int>(i), over.items()[i])) break;
        } else if (over.kind() == Kind::Map) {
            spend(over.entries().size());
            const Map entries = over.entries();  // copied, because the body may modify the map
            for (const auto& [key, item] : entries)
                if (!once(key, item)) break;
        } else if (over.exists() && !over.is_nil()) {
            fail("range can't iterate over " + printed(over));
        }
        variables_.resize(outside);
        if (empty) return walk(statement.otherwise, dot);
        return Flow::Next;
    }

    // ---- values

    Value& variable(std::string_view name) {
        tick();
        const auto found = std::find_if(variables_.rbegin(), variables_.rend(),
                                        [&](const auto& known) { return known.first == name; });
        if (found == variables_.rend()) fail(fmt::format("undefined variable: {}", name));
        return found->second;
    }

    void assign(std::string_view name, const Value& value) { variable(name) = value; }

    Value pipeline(const Pipeline& pipeline, const Value& dot) {
        const DepthGuard guard(*this);
        at(pipeline);
        Value value;
        for (const auto& command : pipeline.commands) {
            const bool first = &command == pipeline.commands.data();
            value = this->command(command, dot, first ? nullptr : &value);
            if (value.is(kAny)) value = Value();
        }
        for (const auto& name : pipeline.variables) {
            if (pipeline.declares)
                variables_.emplace_back(name, value);
            else
                assign(name, value);
        }
        return value;
    }

    Value command(const Command& command, const Value& dot, const Value* piped) {
        const auto& first = command.operands[0];
        const Arguments arguments{std::span(command.operands).subspan(1), piped};
        const bool callable = first.kind == Operand::Call || !first.names.empty();
        if (!callable) {
            if (first.kind != Operand::Pipe) at(first);
            if (arguments.any()) fail("can't give argument to non-function " + source_of(first));
            if (first.kind == Operand::Nil) fail("nil is not a command");
        }
        return operand(first, dot, arguments, &command);
    }

    // Evaluates an operand. `arguments` are passed to the operand itself if it is a function, or to the last
    // method in a chain such as `.a.b.Method`.
    Value operand(const Operand& operand, const Value& dot, const Arguments& arguments,
                  const Command* command) {
        Value value;
        const bool plain = operand.names.empty();
        switch (operand.kind) {
            case Operand::Call: {
                at(operand);
                value =
                    call(*operand.function, operand.source, {}, dot, plain ? arguments : Arguments(), [&] {
                        if (command && plain)
                            at(*command);
                        else
                            at(operand);
                    });
                break;
            }
            case Operand::Pipe:
                value = pipeline(*operand.pipe, dot);
                break;
            case Operand::Variable:
                at(operand);
                value = variable(operand.source);
                break;
            case Operand::Field:
            case Operand::Dot:
                value = dot;
                break;
            case Operand::Nil:
                return {};
            case Operand::Number:
                at(operand);
                if (!operand.value.exists()) fail(operand.source + " overflows int");
                return operand.value;
            default:
                return operand.value;
        }
        if (plain) return value;
        at(operand);
        for (const auto& name : operand.names)
            value =
                field(value, name, operand, dot, &name == &operand.names.back() ? arguments : Arguments());
        return value;
    }

    Value field(const Value& of, const std::string& name, const Operand& operand, const Value& dot,
                const Arguments& arguments) {
        if (!of.exists()) {
            if (missing_key_ == MissingKey::Error)
                fail(fmt::format("nil data; no entry for key {}", go_quoted(name)));
            return {};
        }
        const auto& type = of.type();
        if (&type == &kAny) fail(fmt::format("nil pointer evaluating {}.{}", type.name, name));
        for (const auto& method : type.methods)
            if (method.name == name) return call(method, name, of, dot, arguments, [&] { at(operand); });
        if (type.kind == Kind::Struct) {
            if (const auto* found = of.find(name)) {
                if (arguments.any()) fail(name + " has arguments but cannot be invoked as function");
                return *found;
            }
            const bool known = std::find(type.fields.begin(), type.fields.end(), name) != type.fields.end();
            if (known) fail(fmt::format("nil pointer evaluating {}.{}", type.name, name));
        }
        if (type.kind == Kind::Map && (type.key == &kText || type.key == &kAny)) {
            if (arguments.any()) fail(name + " is not a method but has arguments");
            if (const auto* found = of.find(name)) return *found;
            if (type.strict_keys) fail(fmt::format("can't evaluate field {} in type {}", name, type.name));
            if (missing_key_ == MissingKey::Error) fail("map has no entry for key " + go_quoted(name));
            return zero(*type.element);
        }
        fail(fmt::format("can't evaluate field {} in type {}", name, type.name));
    }

    // ---- calls

    // Evaluates the arguments and calls a function. For a method, `receiver` becomes the first argument.
    template <class At>
    Value call(const Function& function, std::string_view name, const Value& receiver, const Value& dot,
               const Arguments& arguments, At at_call) {
        const DepthGuard guard(*this);
        auto letters = function.parameters;
        const bool variadic = ends_with(letters, "*");
        if (variadic) letters.remove_suffix(1);
        const size_t fixed = letters.size() - (variadic ? 1 : 0);
        if (variadic && arguments.count() < fixed)
            fail(fmt::format("wrong number of args for {}: want at least {} got {}", name, fixed,
                             arguments.operands.size()));
        if (!variadic && arguments.count() != fixed)
            fail(fmt::format("wrong number of args for {}: want {} got {}", name, fixed, arguments.count()));
        // Charge the rendering budget one extra step for every three arguments.
        spend(arguments.count() / 3);
        if (!function.call) return short_circuit(function.name == "or", dot, arguments);
        Call call{run_, {}};
        call.args.reserve(arguments.count() + 1);
        if (receiver.exists()) call.args.push_back(receiver);
        auto type_of = [&](size_t i) { return parameter_type(letters[std::min(i, letters.size() - 1)]); };
        for (size_t i = 0; i < arguments.operands.size(); ++i)
            call.args.push_back(argument(arguments.operands[i], *type_of(i), dot));
        if (arguments.piped)
            call.args.push_back(convert_to(*arguments.piped, *type_of(arguments.operands.size())));
        try {
            size_t bytes = 0;
            for (const auto& value : call.args) bytes += text_size(value);
            require_text(bytes);
            spend_bytes(bytes);
            auto value = function.call(call);
            // Check the budget again, in case the function exhausted it and caught the resulting Failure.
            tick();
            check_time();
            return value;
        } catch (const Failure& failure) {
            at_call();
            fail(fmt::format("error calling {}: {}", name, failure.message));
        } catch (const std::bad_variant_access&) {  // the function read an untyped value as the wrong kind
            at_call();
            fail(fmt::format("error calling {}: wrong type for value", name));
        }
    }

    // Evaluates `and` or `or` with short-circuiting.
    Value short_circuit(bool wanted, const Value& dot, const Arguments& arguments) {
        Value value;
        for (const auto& word : arguments.operands) {
            value = argument(word, kAny, dot);
            if (truth(value) == wanted) return value;
        }
        return arguments.piped ? *arguments.piped : value;
    }

    Value argument(const Operand& operand, const Type& want, const Value& dot) {
        at(operand);
        if (operand.kind == Operand::Nil) {
            if (!can_be_nil(want)) fail(fmt::format("cannot assign nil to {}", want.name));
            return convert_to(Value(), want);
        }
        if (operand.kind < Operand::Nil) return convert_to(this->operand(operand, dot, {}, nullptr), want);
        auto expected = [&](std::string_view what) {
            fail(fmt::format("expected {}; found {}", what, operand.source));
        };
        switch (want.kind) {
            case Kind::Any:
                return this->operand(operand, dot, {}, nullptr);
            case Kind::Bool:
                if (operand.kind != Operand::Bool) expected("bool");
                return operand.value;
            case Kind::Int:
                if (!operand.integer) expected("integer");
                return {*operand.integer, want};
            case Kind::Float:
                if (!operand.real) expected("float");
                return *operand.real;
            case Kind::Text:
                if (operand.kind != Operand::Text) expected("string");
                return operand.value;
            default:
                fail(fmt::format("can't handle {} for arg of type {}", operand.source, want.name));
        }
    }

    Value convert_to(const Value& value, const Type& want) {
        if (&want == &kAny) return value.is(kAny) ? Value() : value;
        if (!value.exists()) {
            if (can_be_nil(want)) return Value::nil(want);
            fail(fmt::format("invalid value; expected {}", want.name));
        }
        if (!assignable(value.type(), want))
            fail(fmt::format("wrong type for value; expected {}; got {}", want.name, value.type().name));
        return value;
    }

    const Syntax& syntax_;
    const MissingKey missing_key_;
    Run& run_;
    std::string out_;
    std::vector<std::pair<std::string_view, Value>> variables_;  // innermost scope last
    const std::string* name_ = nullptr;                          // name of the executing template
    int depth_ = 0;

    size_t offset_ = 0;
    const void* node_ = nullptr;
    std::string (*describe_)(const void*) = nullptr;
};

}  // namespace

std::optional<std::string> Run::fetch(const Dependency& dependency, const std::string& label, Wait wait) {
    if (!dependencies.contains(dependency)) {
        // Charge the budget for many copies, since callers store each dependency in several tables and send
        // it in requests.
        constexpr size_t kCopies = 16;
        spend_bytes(kCopies * (dependency.name.size() + label.size()));
        for (const auto& parameter : dependency.parameters)
            spend_bytes(kCopies * (sizeof(std::string) + parameter.size()));
        dependencies.insert(dependency);
    }
    auto data = sources->lookup(dependency);
    if (!data) throw Failure{data.error().message()};
    if (data->state == DependencyData::State::Present) return std::move(data->text);
    if (data->state == DependencyData::State::Unknown || wait == Wait::UntilExists) missing.insert(label);
    return std::nullopt;
}

std::string evaluate(const Syntax& syntax, const Value& data, MissingKey missing_key, Run& run) {
    Evaluator evaluator(syntax, missing_key, run);
    run.execute = [&](const std::string& name, const Value& value) {
        if (!syntax.definitions.contains(name))
            throw Failure{
                fmt::format("template: no template {} associated with template \"\"", go_quoted(name))};
        auto before = evaluator.take_output();
        evaluator.execute(name, value);
        auto text = evaluator.take_output();
        evaluator.set_output(std::move(before));
        return text;
    };
    evaluator.execute("", data);
    run.execute = nullptr;
    return evaluator.take_output();
}

}  // namespace drover::templates
