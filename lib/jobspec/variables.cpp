// SPDX-License-Identifier: Apache-2.0
// See variables.h. Values are taken weakest first: default, environment, files in order, flags in order.
#include "jobspec/variables.h"

#include <set>

#include "base/strings.h"
#include "hcl/convert.h"
#include "hcl/operations.h"
#include "hcl/parser.h"

namespace drover::jobspec {

namespace {

constexpr size_t kLocalsMax = 5000;  // each sees all before it: the work grows with the square

struct Validation {
    hcl::ExpressionPtr condition;
    hcl::ExpressionPtr message;
    hcl::Range range;
};

struct Variable {
    std::string name;
    hcl::Type type = hcl::Type::any();
    bool is_text = false;  // neither type nor default: what is given in text stays text
    std::optional<hcl::Value> value;
    bool refused = false;  // what was given or its type is wrong, which was said: not to be called unset as well
    std::vector<Validation> validations;
    hcl::Range range;        // of its declaration
    hcl::Range value_range;  // of what gave it its value
};

class Resolver {
 public:
    Resolver(const hcl::Functions& functions, hcl::Diagnostics& diagnostics) : diagnostics_(diagnostics) {
        context_.functions = &functions;
        context_.variables_allowed = false;
    }

    void declare(const hcl::Block& block);
    void declare_legacy(const hcl::Block& block);
    void give_environment(const std::map<std::string, std::string>& environment);
    void give_file(const JobSource::VariableFile& file, bool strict);
    void give_flag(const std::string& name, const std::string& text, bool strict);
    Variables finish();

 private:
    bool add(Variable variable);
    void read_type(const hcl::BodyContent& content, Variable& variable);
    void read_default(const hcl::BodyContent& content, Variable& variable);
    void read_validations(const hcl::BodyContent& content, Variable& variable);
    void give_text(Variable& variable, const std::string& text, const std::string& origin);
    void give(Variable& variable, const hcl::Value& value, const hcl::Range& range);
    void check(const Variable& variable);
    void undeclared(const std::string& summary, const std::string& name, const std::string& how, bool strict,
                    const hcl::Range& range);

    std::map<std::string, Variable> variables_;
    hcl::EvalContext context_;
    hcl::Diagnostics& diagnostics_;
};

// What a default says about the type. Tuples and objects are only literal forms: another list or map may be given.
hcl::Type type_of_default(const hcl::Value& value) {
    return value.type().is_primitive() ? value.type() : hcl::Type::any();
}

bool Resolver::add(Variable variable) {
    auto found = variables_.find(variable.name);
    if (found != variables_.end()) {
        diagnostics_.error("Duplicate variable",
                           fmt::format("The variable {} is already declared at {}.",
                                       hcl::quote(variable.name), found->second.range.text()),
                           variable.range);
        return false;
    }
    variables_.emplace(variable.name, std::move(variable));
    return true;
}

void Resolver::read_type(const hcl::BodyContent& content, Variable& variable) {
    if (const auto* type = content.attribute("type"))
        variable.type = hcl::type_from_expression(*type->expression, diagnostics_);
}

void Resolver::read_default(const hcl::BodyContent& content, Variable& variable) {
    const auto* found = content.attribute("default");
    if (found == nullptr) return;
    auto value = found->expression->evaluate(context_, diagnostics_);
    auto converted = hcl::convert(value, variable.type);
    if (!converted) {
        diagnostics_.error("Invalid default value for variable",
                           fmt::format("The value does not match the variable's type, {}: {}.",
                                       variable.type.friendly_name(), converted.error().message()),
                           found->expression->range());
        return;
    }
    if (content.attribute("type") == nullptr) variable.type = type_of_default(*converted);
    variable.value = std::move(*converted);
    variable.value_range = found->expression->range();
}

void Resolver::read_validations(const hcl::BodyContent& content, Variable& variable) {
    const hcl::BodySchema schema{{{"condition", true}, {"error_message", true}}, {}};
    for (const auto* block : content.blocks_of("validation")) {
        auto rule = block->body->content(schema, diagnostics_);
        const auto* condition = rule.attribute("condition");
        const auto* message = rule.attribute("error_message");
        if (condition && message)
            variable.validations.push_back(
                {condition->expression, message->expression, condition->expression->range()});
    }
}

void Resolver::declare(const hcl::Block& block) {
    const hcl::BodySchema schema{{{"type"}, {"default"}, {"description"}, {"sensitive"}},
                                 {{"validation", {}}}};
    if (block.labels.empty()) return;
    Variable variable;
    variable.name = block.labels[0];
    variable.range = block.def_range;
    if (!hcl::is_identifier(variable.name)) {
        diagnostics_.error("Invalid variable name",
                           fmt::format("{} is not a valid name: expected a letter or \"_\", followed by "
                                       "letters, digits, \"_\" or \"-\".",
                                       hcl::quote(variable.name)),
                           block.label_ranges.empty() ? block.def_range : block.label_ranges[0]);
        return;
    }
    auto content = block.body->content(schema, diagnostics_);
    const size_t errors = diagnostics_.error_count();
    read_type(content, variable);
    read_default(content, variable);
    variable.refused = diagnostics_.error_count() != errors;
    variable.is_text = content.attribute("type") == nullptr && content.attribute("default") == nullptr;
    read_validations(content, variable);
    add(std::move(variable));
}

void Resolver::declare_legacy(const hcl::Block& block) {
    for (const auto& [name, attribute] : block.body->just_attributes(diagnostics_)) {
        Variable variable;
        variable.name = name;
        variable.range = attribute.range;
        variable.value = attribute.expression->evaluate(context_, diagnostics_);
        variable.type = type_of_default(*variable.value);
        add(std::move(variable));
    }
}

void Resolver::undeclared(const std::string& summary, const std::string& name, const std::string& how,
                          bool strict, const hcl::Range& range) {
    std::vector<std::string> known;
    for (const auto& [each, variable] : variables_) known.push_back(each);
    std::string detail = fmt::format("{} sets {}, but the job file declares no such variable.{}", how,
                                     hcl::quote(name), hcl::suggestion(name, known));
    if (strict)
        diagnostics_.error(summary, detail, range);
    else
        diagnostics_.warning(summary, detail, range);
}

void Resolver::give(Variable& variable, const hcl::Value& value, const hcl::Range& range) {
    variable.refused = true;
    if (!value.is_known()) return;  // its evaluation has said why
    auto converted = hcl::convert(value, variable.type);
    if (converted) {
        variable.refused = false;
        variable.value = std::move(*converted);
        variable.value_range = range;
        return;
    }
    diagnostics_.error(
        "Invalid value for variable",
        fmt::format("The value does not match {}, whose type is {}: {}.", hcl::quote(variable.name),
                    variable.type.friendly_name(), converted.error().message()),
        range);
}

// Text from outside is taken as it is where a string or number is wanted or nothing is declared, else it is an HCL
// expression.
void Resolver::give_text(Variable& variable, const std::string& text, const std::string& origin) {
    std::string filename = fmt::format("<value for var.{} from {}>", variable.name, origin);
    hcl::Range range{filename, {}, {}};
    const auto kind = variable.type.kind();
    if (variable.is_text || kind == hcl::Kind::String || kind == hcl::Kind::Number)
        return give(variable, hcl::Value::string(text), range);
    variable.refused = true;  // until give()
    auto expression = hcl::parse_expression(text, filename, diagnostics_);
    if (expression == nullptr) return;
    if (!expression->variables().empty())
        return diagnostics_.error(
            "Invalid value for variable",
            fmt::format("The value given for {} is {}, expected {}; strings must be quoted.",
                        hcl::quote(variable.name), hcl::quote(text), variable.type.friendly_name()),
            expression->range());
    give(variable, expression->evaluate(context_, diagnostics_), expression->range());
}

void Resolver::give_environment(const std::map<std::string, std::string>& environment) {
    for (auto& [name, variable] : variables_) {
        auto found = environment.find(name);
        if (found != environment.end()) give_text(variable, found->second, "environment");
    }
}

void Resolver::give_file(const JobSource::VariableFile& source, bool strict) {
    const bool json = ends_with(source.filename, ".json") || hcl::looks_like_json(source.text);
    auto file = json ? hcl::parse_json(source.text, source.filename, diagnostics_, hcl::JsonStrings::Plain)
                     : hcl::parse_native(source.text, source.filename, diagnostics_);
    if (diagnostics_.has_errors()) return;
    for (const auto& [name, attribute] : file.body->just_attributes(diagnostics_)) {
        auto found = variables_.find(name);
        if (found == variables_.end())
            undeclared("Undefined variable", name, "The variable file", strict, attribute.name_range);
        else
            give(found->second, attribute.expression->evaluate(context_, diagnostics_),
                 attribute.expression->range());
    }
}

void Resolver::give_flag(const std::string& name, const std::string& text, bool strict) {
    auto found = variables_.find(name);
    if (found == variables_.end())
        return undeclared("Undefined -var variable", name, "-var", strict,
                          {fmt::format("<value for var.{} from arguments>", name), {}, {}});
    give_text(found->second, text, "arguments");
}

void Resolver::check(const Variable& variable) {
    hcl::EvalContext context;
    context.functions = context_.functions;
    context.variables["var"] = hcl::Value::object({{variable.name, *variable.value}});
    for (const auto& rule : variable.validations) {
        auto result =
            hcl::evaluate_as(*rule.condition, context, hcl::Type::boolean(), "condition", diagnostics_);
        if (!result.has_value() || result.as_bool()) continue;
        auto message =
            hcl::evaluate_as(*rule.message, context, hcl::Type::string(), "error_message", diagnostics_);
        diagnostics_.error("Invalid value for variable",
                           fmt::format("{} See the validation rule at {}.",
                                       message.has_value() ? message.as_string() : "", rule.range.text()),
                           variable.value_range);
    }
}

Variables Resolver::finish() {
    Variables out;
    hcl::Value::Mapping values;
    for (const auto& [name, variable] : variables_) {
        if (variable.value)
            check(variable);
        else if (!variable.refused)
            out.unset.emplace(name, variable.range);
        values[name] = variable.value.value_or(hcl::Value::unknown(variable.type));
    }
    out.values = hcl::Value::object(std::move(values));
    return out;
}

}  // namespace

Variables resolve_variables(const std::vector<const hcl::Block*>& variable_blocks,
                            const std::vector<const hcl::Block*>& variables_blocks, const JobSource& source,
                            const hcl::Functions& functions, hcl::Diagnostics& diagnostics) {
    Resolver resolver(functions, diagnostics);
    for (const auto* block : variable_blocks) resolver.declare(*block);
    for (const auto* block : variables_blocks) resolver.declare_legacy(*block);
    resolver.give_environment(source.environment);
    for (const auto& file : source.variable_files) resolver.give_file(file, source.strict);
    for (const auto& [name, text] : source.variable_flags) resolver.give_flag(name, text, source.strict);
    return resolver.finish();
}

namespace {

struct Local {
    hcl::ExpressionPtr expression;
    hcl::Range range;
    std::set<std::string> needs;  // other locals
    bool needs_all = false;       // names them by something that is evaluated, or not at all: comes after the others
};

// The member of an object that a step leads to: x.name or x["name"].
std::string member_of(const hcl::TraversalStep& step) {
    if (step.kind != hcl::TraversalStep::Kind::Index) return step.name;
    return step.key.has_value() && step.key.kind() == hcl::Kind::String ? step.key.as_string() : "";
}

std::map<std::string, Local> collect_locals(const std::vector<const hcl::Block*>& blocks,
                                            hcl::Diagnostics& diagnostics) {
    std::map<std::string, Local> locals;
    for (const auto* block : blocks) {
        for (const auto& [name, attribute] : block->body->just_attributes(diagnostics)) {
            auto [found, fresh] = locals.emplace(name, Local{attribute.expression, attribute.name_range, {}});
            if (!fresh)
                diagnostics.error(
                    "Duplicate value in locals",
                    fmt::format("local.{} is already defined at {}.", name, found->second.range.text()),
                    attribute.name_range);
        }
    }
    for (auto& [name, local] : locals)
        for (const auto& traversal : local.expression->variables()) {
            if (traversal.root() != "local") continue;
            const std::string need = traversal.steps.size() > 1 ? member_of(traversal.steps[1]) : "";
            if (need.empty())
                local.needs_all = true;
            else if (locals.contains(need))
                local.needs.insert(need);
        }
    return locals;
}

}  // namespace

hcl::Value resolve_locals(const std::vector<const hcl::Block*>& blocks, const hcl::EvalContext& context,
                          hcl::Diagnostics& diagnostics) {
    auto pending = collect_locals(blocks, diagnostics);
    if (pending.size() > kLocalsMax) {
        diagnostics.error("Too many locals", fmt::format("At most {} locals are allowed.", kLocalsMax),
                          pending.begin()->second.range);
        return hcl::Value::unknown();
    }
    hcl::Value::Mapping done;
    bool progress = true, last = false;
    while (!pending.empty() && (progress || !std::exchange(last, true))) {
        progress = false;
        for (auto it = pending.begin(); it != pending.end();) {
            bool ready = last || !it->second.needs_all;
            for (const auto& need : it->second.needs) ready = ready && done.contains(need);
            if (!ready) {
                ++it;
                continue;
            }
            hcl::EvalContext scope(&context);
            scope.variables["local"] = hcl::Value::object(done);
            done[it->first] = it->second.expression->evaluate(scope, diagnostics);
            it = pending.erase(it);
            progress = true;
        }
    }
    for (const auto& [name, local] : pending) {
        diagnostics.error("Circular locals",
                          fmt::format("The value of local.{} depends on itself through: {}.", name,
                                      join({local.needs.begin(), local.needs.end()}, ", ")),
                          local.range);
        done[name] = hcl::Value::unknown();
    }
    return hcl::Value::object(std::move(done));
}

namespace {

void report_one(const std::string& name, const hcl::Range& range, hcl::Diagnostics& diagnostics) {
    diagnostics.error(fmt::format("Unset variable {}", hcl::quote(name)),
                      fmt::format("The variable has no value. Set it with -var \"{0}=...\", in a -var-file "
                                  "or as NOMAD_VAR_{0}, or declare a default.",
                                  name),
                      range);
}

void report_uses(const hcl::Body& body, std::map<std::string, hcl::Range>& unset, hcl::Diagnostics& diagnostics) {
    hcl::Diagnostics ignored;  // said again, and better, by the decoding
    auto all = body.everything(ignored);
    for (const auto& attribute : all.attributes) {
        for (const auto& traversal : attribute.expression->variables()) {
            if (traversal.root() != "var" || traversal.steps.size() < 2) continue;
            const std::string name = member_of(traversal.steps[1]);
            if (unset.erase(name) != 0) report_one(name, traversal.range, diagnostics);
        }
    }
    for (const auto& block : all.blocks) report_uses(*block.body, unset, diagnostics);
}

}  // namespace

void report_unset(const std::vector<const hcl::Block*>& blocks, std::map<std::string, hcl::Range> unset,
                  hcl::Diagnostics& diagnostics) {
    if (unset.empty()) return;
    for (const auto* block : blocks) report_uses(*block->body, unset, diagnostics);
    for (const auto& [name, declared] : unset) report_one(name, declared, diagnostics);
}

}  // namespace drover::jobspec
