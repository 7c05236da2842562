// SPDX-License-Identifier: Apache-2.0
// The job file parser has already unescaped "$${x}" to "${x}", so text that is meant for the task's shell
// looks like a runtime variable such as "${NOMAD_PORT_http}". Only the variable's name tells whether to
// expand it here or leave it to the task.
#include "agent/host/config_template.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "agent/host/limits.h"
#include "base/strings.h"
#include "hcl/convert.h"
#include "hcl/functions.h"
#include "hcl/operations.h"
#include "hcl/parser.h"

namespace drover::agent {
namespace {

constexpr std::string_view kObjects[] = {"node", "attr", "meta"};

// Nests dotted names: {"a": "1", "node.attr.x": "2"} becomes {a = "1", node = {attr = {x = "2"}}, env = {a =
// "1"}}. A name that is both a value and a prefix keeps its value. `env` holds all names outside node, attr
// and meta.
struct Tree {
    std::optional<std::string> value;
    std::map<std::string, Tree> below;

    hcl::Value finish() const {
        if (value) return hcl::Value::string(*value);
        hcl::Value::Mapping out;
        for (const auto& [name, child] : below) out.emplace(name, child.finish());
        return hcl::Value::object(std::move(out));
    }
};

std::map<std::string, hcl::Value> nested(const std::map<std::string, std::string>& by_name) {
    Tree root;
    hcl::Value::Mapping env;
    for (const auto& [name, text] : by_name) {
        const auto parts = split(name, '.');
        if (parts.size() == 1 ||
            std::find(std::begin(kObjects), std::end(kObjects), parts[0]) == std::end(kObjects))
            env.emplace(name, hcl::Value::string(text));
        if (parts.size() > kTaskConfigDepthMax) continue;
        Tree* at = &root;
        for (const auto& part : parts) at = &at->below[part];
        at->value = text;
    }
    std::map<std::string, hcl::Value> out;
    for (const auto& [name, child] : root.below) out.emplace(name, child.finish());
    out.insert_or_assign("env", hcl::Value::map(hcl::Type::string(), std::move(env)));
    return out;
}

// Returns whether the name is reserved for the agent's variables.
bool is_reserved(const hcl::Traversal& name) {
    if (starts_with(name.root(), "NOMAD_")) return true;
    return name.steps.size() > 1 &&
           (name.root() == "env" ||
            std::find(std::begin(kObjects), std::end(kObjects), name.root()) != std::end(kObjects));
}

// Reports a missing attribute or metadata key by its whole name. HCL would describe only one step of it.
bool report_missing_key(const std::string& name, const std::map<std::string, std::string>& known,
                        hcl::Diagnostics& diagnostics) {
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) || c == '.' || c == '_' || c == '-'; };
    const bool is_attribute = name.starts_with("attr.");
    if ((!is_attribute && !name.starts_with("meta.")) || !std::ranges::all_of(name, is_plain)) return false;
    std::vector<std::string> names;
    for (const auto& [other, value] : known)
        if (other.starts_with(name.substr(0, 5))) names.push_back(other);
    diagnostics.error(is_attribute ? "Unknown node attribute" : "Unknown node metadata",
                      fmt::format("This node has no {}; `drover node status -verbose` lists what it has.{}",
                                  hcl::quote(name), hcl::suggestion(name, names)),
                      {});
    return true;
}

hcl::Value evaluate_all(const std::string& text, const hcl::EvalContext& context,
                        hcl::Diagnostics& diagnostics) {
    const auto expression = hcl::parse_template(text, "config", diagnostics);
    return expression ? expression->evaluate(context, diagnostics) : hcl::Value::unknown();
}

// Detects shell parameters such as "${1}", which HCL would evaluate as numbers.
bool has_positional(std::string_view text) {
    for (size_t at = text.find("${"); at != std::string_view::npos; at = text.find("${", at + 2))
        if (at + 2 < text.size() && text[at + 2] >= '0' && text[at + 2] <= '9') return true;
    return false;
}

// Returns the offset after the brace that closes the one at `open`, or npos. Ignores quoted braces.
size_t after_closing_brace(std::string_view text, size_t open) {
    bool quoted = false;
    size_t depth = 0;
    for (size_t at = open; at < text.size(); ++at) {
        if (quoted && text[at] == '\\')
            ++at;
        else if (text[at] == '"')
            quoted = !quoted;
        else if (!quoted && text[at] == '{')
            ++depth;
        else if (!quoted && text[at] == '}' && --depth == 0)
            return at + 1;
    }
    return std::string_view::npos;
}

}  // namespace

const hcl::Functions& config_functions() {
    static const hcl::Functions table = hcl::plugin_functions();
    return table;
}

ConfigTemplates::ConfigTemplates(const Variables& variables) : variables_(variables) {
    context_.functions = &config_functions();
    context_.variables_allowed = variables != nullptr;
}

ConfigTemplates ConfigTemplates::unknown() {
    ConfigTemplates out(nullptr);
    out.unknown_ = true;
    return out;
}

hcl::Value ConfigTemplates::evaluate(const std::string& text, hcl::Diagnostics& diagnostics) {
    if (text.find("${") == std::string::npos && text.find("%{") == std::string::npos) return hcl::Value(text);
    if (unknown_) return hcl::Value::unknown();
    if (!context_.variables_allowed) return evaluate_all(text, context_, diagnostics);
    if (variables_) {
        by_name_ = std::exchange(variables_, nullptr)();
        context_.variables = nested(by_name_);
    }
    if (!has_positional(text)) {
        hcl::Diagnostics problems;
        hcl::Value value = evaluate_all(text, context_, problems);
        if (!problems.has_errors()) return value;
    }
    return evaluate_each(text, diagnostics);
}

hcl::Value ConfigTemplates::evaluate_each(const std::string& text, hcl::Diagnostics& diagnostics) {
    std::string out;
    size_t done = 0;
    for (size_t open = text.find('{'); open != std::string::npos;
         open = text.find('{', std::max(done, open + 1))) {
        if (open == done || (text[open - 1] != '$' && text[open - 1] != '%')) continue;
        const size_t mark = open - 1;
        if (mark > done && text[mark - 1] == text[mark]) {  // the escapes "$${" and "%%{"
            out.append(text, done, mark - done).append("{");
            done = open + 1;
            continue;
        }
        if (text[mark] == '%') continue;
        const size_t end = after_closing_brace(text, open);
        if (!context_.budget().spend(std::min(end, text.size()) - open)) {
            diagnostics.error("Evaluation takes too long", "There are too many open braces in this text.",
                              {});
            return hcl::Value::unknown();
        }
        if (end == std::string::npos) continue;
        const auto value = evaluate_one(text.substr(mark, end - mark), diagnostics);
        if (!value) continue;  // a nested interpolation may still resolve
        out.append(text, done, mark - done).append(*value);
        done = end;
    }
    return hcl::Value(out.append(text, done));
}

std::optional<std::string> ConfigTemplates::evaluate_one(const std::string& text,
                                                         hcl::Diagnostics& diagnostics) {
    const std::string name(trim(std::string_view(text).substr(2, text.size() - 3)));
    if (const auto found = by_name_.find(name); found != by_name_.end()) return found->second;
    if (has_positional(text)) return std::nullopt;
    hcl::Diagnostics problems;
    const auto expression = hcl::parse_template(text, "config", problems);
    if (!expression) return std::nullopt;
    const auto value = hcl::convert(expression->evaluate(context_, problems), hcl::Type::string());
    if (!problems.has_errors() && value && value->has_value()) return value->as_string();
    const auto names = expression->variables();
    if (!context_.budget().exhausted() && std::none_of(names.begin(), names.end(), is_reserved))
        return std::nullopt;
    if (context_.budget().exhausted() || !report_missing_key(name, by_name_, diagnostics))
        diagnostics.append(std::move(problems));
    return "";
}

}  // namespace drover::agent
