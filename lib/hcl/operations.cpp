// SPDX-License-Identifier: Apache-2.0
// Access to the parts of values, with the errors a user sees when there is no such part.
#include "hcl/operations.h"

#include <fmt/format.h>

#include "base/strings.h"
#include "hcl/convert.h"

namespace drover::hcl {

Value get_attribute(const Value& value, const std::string& name, const Range& range,
                    Diagnostics& diagnostics) {
    constexpr const char* kUnsupported = "Unsupported attribute";
    if (value.is_null() && !value.type().is_any()) {
        diagnostics.error("Attempt to get attribute from null value", "Null has no attributes.", range);
        return Value::unknown();
    }
    const Type& type = value.type();
    if (type.kind() == Kind::Object) {
        auto found = type.attributes().find(name);
        if (found == type.attributes().end()) {
            std::vector<std::string> names;
            for (const auto& [known, unused] : type.attributes()) names.push_back(known);
            diagnostics.error(
                kUnsupported,
                fmt::format("The object has no attribute {}.{}", quote(name), suggestion(name, names)),
                range);
            return Value::unknown();
        }
        return value.has_value() ? value.as_mapping().at(name) : Value::unknown(found->second);
    }
    if (type.kind() == Kind::Map) {
        if (!value.has_value()) return Value::unknown(type.element());
        auto found = value.as_mapping().find(name);
        if (found != value.as_mapping().end()) return found->second;
        diagnostics.error("Missing map element", fmt::format("The map has no key {}.", quote(name)), range);
        return Value::unknown();
    }
    if (type.is_any()) {
        if (!value.is_known()) return Value::unknown();
        diagnostics.error("Attempt to get attribute from null value", "Null has no attributes.", range);
        return Value::unknown();
    }
    if (type.is_sequence()) {
        diagnostics.error(
            kUnsupported,
            fmt::format("This is a list. Write [0].{0} for its first element, or [*].{0} for all of them.",
                        name),
            range);
    } else {
        diagnostics.error(kUnsupported, fmt::format("A {} has no attributes.", type.friendly_name()), range);
    }
    return Value::unknown();
}

namespace {

Value index_sequence(const Value& value, const Value& key, const Range& range, Diagnostics& diagnostics) {
    constexpr const char* kInvalid = "Invalid index";
    Result<Value> number = convert(key, Type::number());
    if (!number) {
        diagnostics.error(kInvalid, fmt::format("The index is invalid: {}.", number.error().message()),
                          range);
        return Value::unknown();
    }
    if (!number->is_known() || !value.is_known()) return Value::unknown();
    const Value::Sequence& elements = value.as_sequence();
    const Number& position = number->as_number();
    if (!position.is_integer() || position.is_negative()) {
        diagnostics.error(kInvalid, "The index must be a whole number, 0 or more.", range);
        return Value::unknown();
    }
    std::optional<uint64_t> at = position.to_uint64();
    if (!at || *at >= elements.size()) {
        diagnostics.error(kInvalid,
                          elements.empty() ? "The list is empty."
                                           : fmt::format("The last index is {}.", elements.size() - 1),
                          range);
        return Value::unknown();
    }
    return elements[*at];
}

}  // namespace

Value get_index(const Value& value, const Value& key, const Range& range, Diagnostics& diagnostics) {
    constexpr const char* kInvalid = "Invalid index";
    if (value.is_null()) {
        diagnostics.error("Attempt to index null value", "Null has no elements.", range);
        return Value::unknown();
    }
    if (key.is_null()) {
        diagnostics.error(kInvalid, "The index is null.", range);
        return Value::unknown();
    }
    const Type& type = value.type();
    if (type.is_any()) return Value::unknown();
    if (type.kind() == Kind::List || type.kind() == Kind::Tuple)
        return index_sequence(value, key, range, diagnostics);
    if (type.is_mapping()) {
        Result<Value> name = convert(key, Type::string());
        if (!name) {
            diagnostics.error(kInvalid, fmt::format("The key is invalid: {}.", name.error().message()),
                              range);
            return Value::unknown();
        }
        if (!name->is_known() || !value.is_known()) return Value::unknown();
        auto found = value.as_mapping().find(name->as_string());
        if (found != value.as_mapping().end()) return found->second;
        diagnostics.error(
            kInvalid,
            fmt::format("The {} {}.", type.kind() == Kind::Map ? "map has no key" : "object has no attribute",
                        quote(name->as_string())),
            range);
        return Value::unknown();
    }
    if (type.kind() == Kind::Set) {
        diagnostics.error(
            kInvalid, "The elements of a set have no index. Use [*] or 'for' to take all of them.", range);
    } else {
        diagnostics.error(kInvalid, fmt::format("A {} has no elements.", type.friendly_name()), range);
    }
    return Value::unknown();
}

Value apply_step(const Value& value, const TraversalStep& step, Diagnostics& diagnostics) {
    if (step.kind == TraversalStep::Kind::Index) return get_index(value, step.key, step.range, diagnostics);
    return get_attribute(value, step.name, step.range, diagnostics);
}

bool has_index(const Value& value, const Value& key) {
    if (!value.has_value() || !key.has_value() || value.kind() == Kind::Set) return false;
    Diagnostics ignored;
    get_index(value, key, {}, ignored);
    return !ignored.has_errors();
}

bool is_iterable(const Type& type) {
    return type.is_sequence() || type.is_mapping();
}

std::vector<std::pair<Value, Value>> iterate(const Value& value) {
    std::vector<std::pair<Value, Value>> out;
    if (value.type().is_mapping()) {
        for (const auto& [name, element] : value.as_mapping()) out.emplace_back(Value(name), element);
        return out;
    }
    int64_t position = 0;
    for (const Value& element : value.as_sequence()) {
        out.emplace_back(value.kind() == Kind::Set ? element : Value::number(position++), element);
    }
    return out;
}

void report_exhausted(const Range& range, Diagnostics& diagnostics) {
    constexpr const char* kSummary = "Expression too expensive";
    for (const Diagnostic& said : diagnostics) {
        if (said.summary == kSummary) return;
    }
    diagnostics.error(kSummary,
                      fmt::format("Evaluating this exceeds the limit of {} steps or {} MiB of values.",
                                  kEvaluationCostMax / kStepCost, kEvaluationCostMax >> 20),
                      range);
}

bool charge(const EvalContext& context, uint64_t cost, const Range& range, Diagnostics& diagnostics) {
    if (context.budget().spend(cost)) return true;
    report_exhausted(range, diagnostics);
    return false;
}

Value evaluate_for_copy(const Expression& expression, const EvalContext& context, Diagnostics& diagnostics) {
    Value value = expression.evaluate(context, diagnostics);
    return charge(context, value.weight() / 2, expression.range(), diagnostics) ? value : Value::unknown();
}

bool charge_step(const EvalContext& context, const Expression& expression, Diagnostics& diagnostics) {
    return charge(context, kStepCost, expression.range(), diagnostics);
}

bool charge_value(const EvalContext& context, const Value& value, const Range& range,
                  Diagnostics& diagnostics) {
    if (value.depth() > kValueDepthMax) {
        diagnostics.error("Value nested too deeply",
                          fmt::format("Values may be nested at most {} levels deep.", kValueDepthMax), range);
        return false;
    }
    return charge(context, value.weight(), range, diagnostics);
}

namespace {

// Returns whether `brief` abbreviates `full`, as "env" does "environment" and "cmd" does "command".
bool is_abbreviation(std::string_view brief, std::string_view full) {
    if (brief.size() < 3 || brief.size() >= full.size()) return false;
    if (full.starts_with(brief)) return true;
    if (brief.front() != full.front() || brief.back() != full.back()) return false;
    size_t matched = 0;
    for (const char c : full)
        if (matched < brief.size() && c == brief[matched]) ++matched;
    return matched == brief.size();
}

// Returns the known name that is a shorter or longer form of `given`, if there is exactly one.
std::optional<std::string> other_form(const std::string& given, const std::vector<std::string>& known) {
    std::optional<std::string> found;
    for (const std::string& name : known) {
        if (!is_abbreviation(given, name) && !is_abbreviation(name, given)) continue;
        if (found && *found != name) return std::nullopt;
        found = name;
    }
    return found;
}

}  // namespace

std::string suggestion(const std::string& given, const std::vector<std::string>& known) {
    if (given.size() > 100) return "";  // the search is quadratic in the length
    std::vector<std::string> candidates;
    for (const std::string& name : known) {
        if (name.size() <= given.size() + 2 && given.size() <= name.size() + 2) candidates.push_back(name);
    }
    std::optional<std::string> near = closest(given, candidates);
    if (!near) near = other_form(given, known);
    return near ? fmt::format(" Did you mean {}?", quote(*near)) : "";
}

}  // namespace drover::hcl
