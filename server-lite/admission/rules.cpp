// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/rules.h"

#include "hcl/functions.h"
#include "hcl/operations.h"
#include "hcl/parser.h"
#include "server-lite/admission/input.h"
#include "server-lite/admission/limits.h"

namespace drover::server::admission {
namespace {

using hcl::Value;

const hcl::Functions& rule_functions() {
    static const auto kFunctions = [] {
        auto all = hcl::job_functions(hcl::closed_environment());
        for (const char* name : {"abspath", "bcrypt", "file", "filebase64", "fileexists", "fileset",
                                 "pathexpand", "rsadecrypt", "uuidv4"})
            all.erase(name);
        return all;
    }();
    return kFunctions;
}

Rule parse_rule(const hcl::Block& block, hcl::Diagnostics& diagnostics) {
    const auto content = block.body->content(
        {{{"each"}, {"when"}, {"condition", true}, {"error_message", true}}, {}}, diagnostics);
    const auto expression = [&](const char* name) {
        const auto* attribute = content.attribute(name);
        return attribute ? attribute->expression : nullptr;
    };
    Rule rule{block.labels[0], Rule::Each::Job, expression("when"), expression("condition"),
              expression("error_message")};
    if (const auto each = expression("each")) {
        hcl::EvalContext constant;
        constant.variables_allowed = false;
        constant.set_budget(16 * hcl::kStepCost);
        const auto value = each->evaluate(constant, diagnostics);
        if (value == Value::string("group"))
            rule.each = Rule::Each::Group;
        else if (value == Value::string("task"))
            rule.each = Rule::Each::Task;
        else if (value.is_known())
            diagnostics.error("Invalid each",
                              fmt::format(R"(Expected "group" or "task", found {}.)", value.text()),
                              each->range());
    }
    return rule;
}

// Checks the field names in `path` against the schema, up to the first list, map or free-form value.
void check_fields(const hcl::Traversal& path, const google::protobuf::Descriptor* type,
                  hcl::Diagnostics& diagnostics) {
    for (size_t at = 1; type && at < path.steps.size(); ++at) {
        const auto& step = path.steps[at];
        if (step.kind != hcl::TraversalStep::Kind::Attribute || type == model::MapValue::descriptor()) return;
        std::vector<std::string> names;
        for (int i = 0; i < type->field_count(); ++i) names.push_back(type->field(i)->json_name());
        const auto found = std::ranges::find(names, step.name);
        if (found == names.end())
            return diagnostics.error("Unknown field",
                                     fmt::format("{} has no field {:?}.{}", type->name(), step.name,
                                                 hcl::suggestion(step.name, names)),
                                     step.range);
        const auto* field = type->field(static_cast<int>(found - names.begin()));
        type = field->is_repeated() ? nullptr : field->message_type();
    }
}

// Checks every reference, including those that try() or a conditional would hide during evaluation.
void check_references(const hcl::Expression& expression, const hcl::EvalContext& context,
                      hcl::Diagnostics& diagnostics) {
    for (const auto& path : expression.variables()) {
        if (!context.find_variable(path.root()))
            diagnostics.error("Unknown variable",
                              fmt::format("Expected job, submitter or operation, or group or task in a rule "
                                          "that sets each; found {:?}.",
                                          path.root()),
                              path.range);
        else if (path.root() == "job")
            check_fields(path, model::Job::descriptor(), diagnostics);
        else if (path.root() == "group")
            check_fields(path, model::TaskGroup::descriptor(), diagnostics);
        else if (path.root() == "task")
            check_fields(path, model::Task::descriptor(), diagnostics);
    }
}

Result<Value> evaluate_attribute(const hcl::Expression& expression, const char* name, const hcl::Type& type,
                                 const hcl::EvalContext& context) {
    hcl::Diagnostics diagnostics;
    auto value = hcl::evaluate_as(expression, context, type, name, diagnostics);
    if (!context.budget().spend(hcl::kStepCost))
        return Error(Code::ResourceExhausted,
                     "the evaluation limit is exceeded: simplify the policies or split the job");
    if (diagnostics.has_errors()) return Error(Code::InvalidArgument, diagnostics.short_text());
    if (!value.has_value())
        return make_error(Code::InvalidArgument, "{}: {} is {}, expected a {}", expression.range().text(),
                          name, value.text(), type.friendly_name());
    return value;
}

// Returns the rule's error message if it is violated.
Result<std::optional<std::string>> evaluate_rule(const Rule& rule, const hcl::EvalContext& context) {
    using Violation = std::optional<std::string>;
    if (rule.when) {
        DROVER_TRY(const auto applies, evaluate_attribute(*rule.when, "when", hcl::Type::boolean(), context));
        if (!applies.as_bool()) return Violation();
    }
    DROVER_TRY(const auto holds,
               evaluate_attribute(*rule.condition, "condition", hcl::Type::boolean(), context));
    if (holds.as_bool()) return Violation();
    DROVER_TRY(const auto message,
               evaluate_attribute(*rule.error_message, "error_message", hcl::Type::string(), context));
    return Violation(message.as_string());
}

// Appends the rule's violation, if any. Returns false when evaluation must stop, which implies a violation.
bool apply_rule(const Rule& rule, const hcl::EvalContext& context, std::vector<std::string>& violations) {
    const auto result = evaluate_rule(rule, context);
    if (result && !*result) return true;
    auto text = fmt::format("rule {:?}", rule.name);
    for (const char* name : {"group", "task"})
        if (const auto* value = context.find_variable(name))
            text += fmt::format(", {} {:?}", name, value->as_mapping().at("Name").as_string());
    text += result ? ": " + **result : ": cannot be evaluated: " + result.error().message();
    violations.push_back(fmt::format("{:.{}}", text, kViolationCharactersMax));
    return violations.size() < kViolationsMax && !context.budget().exhausted();
}

}  // namespace

Result<std::vector<Rule>> parse_rules(const std::string& name, std::string_view text) {
    if (text.size() > kPolicyBytesMax)
        return make_error(Code::InvalidArgument, "{}: the policy has {} bytes, expected at most {}", name,
                          text.size(), kPolicyBytesMax);
    hcl::Diagnostics diagnostics;
    const auto file = hcl::parse_native(text, name, diagnostics);
    DROVER_CHECK(diagnostics.status());
    const auto content = file.body->content({{}, {{"rule", {"name"}}}}, diagnostics);
    DROVER_CHECK(diagnostics.status());
    std::vector<Rule> rules;
    std::set<std::string> names;
    for (const auto& block : content.blocks) {
        rules.push_back(parse_rule(block, diagnostics));
        if (!names.insert(rules.back().name).second)
            diagnostics.error("Duplicate rule", "Each rule needs a unique name.", block.def_range);
    }
    DROVER_CHECK(diagnostics.status());
    if (rules.empty()) return make_error(Code::InvalidArgument, "{}: expected at least one rule block", name);
    return rules;
}

Status check_rules(const std::vector<Rule>& rules) {
    auto submitter = submitter_value(State(), Caller()).as_mapping();
    for (auto& [name, value] : submitter) value = Value::unknown();
    const auto root = rule_context(Value::unknown(), Value::object(submitter), Value::unknown());
    hcl::Diagnostics diagnostics;
    for (const auto& rule : rules) {
        hcl::EvalContext context(&root);
        if (rule.each != Rule::Each::Job) context.variables["group"] = Value::unknown();
        if (rule.each == Rule::Each::Task) context.variables["task"] = Value::unknown();
        const auto check = [&](const hcl::Expression& expression, const char* name, const hcl::Type& type) {
            check_references(expression, context, diagnostics);
            if (!diagnostics.has_errors()) hcl::evaluate_as(expression, context, type, name, diagnostics);
        };
        if (rule.when) check(*rule.when, "when", hcl::Type::boolean());
        check(*rule.condition, "condition", hcl::Type::boolean());
        check(*rule.error_message, "error_message", hcl::Type::string());
    }
    return diagnostics.status();
}

hcl::EvalContext rule_context(Value job, Value submitter, Value operation) {
    hcl::EvalContext context;
    context.functions = &rule_functions();
    context.variables = {
        {"job", std::move(job)}, {"submitter", std::move(submitter)}, {"operation", std::move(operation)}};
    return context;
}

std::vector<std::string> find_violations(const std::vector<Rule>& rules, const hcl::EvalContext& context) {
    std::vector<std::string> violations;
    const auto& groups = context.find_variable("job")->as_mapping().at("TaskGroups").as_sequence();
    for (const auto& rule : rules) {
        hcl::EvalContext inner(&context);
        if (rule.each == Rule::Each::Job) {
            if (!apply_rule(rule, inner, violations)) return violations;
            continue;
        }
        for (const auto& group : groups) {
            inner.variables["group"] = group;
            if (rule.each == Rule::Each::Group) {
                if (!apply_rule(rule, inner, violations)) return violations;
                continue;
            }
            for (const auto& task : group.as_mapping().at("Tasks").as_sequence()) {
                inner.variables["task"] = task;
                if (!apply_rule(rule, inner, violations)) return violations;
            }
        }
    }
    return violations;
}

}  // namespace drover::server::admission
