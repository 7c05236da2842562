// SPDX-License-Identifier: Apache-2.0
// Evaluates ${ } interpolations and %{ } directives in the strings of a plugin config.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "hcl/diagnostic.h"
#include "hcl/eval.h"

namespace drover::agent {

const hcl::Functions& config_functions();  // available in templates and schema literals

// Evaluates the templates in one config. Use a new instance for each config, because all strings that an
// instance evaluates share one evaluation budget.
class ConfigTemplates {
 public:
    // Returns the task's variables, whose names may be dotted ("node.class"). Called lazily, at most once. If
    // null, as for the agent's plugin blocks, any variable reference is an error.
    using Variables = std::function<std::map<std::string, std::string>()>;
    explicit ConfigTemplates(const Variables& variables);
    static ConfigTemplates unknown();  // evaluates every template to HCL's unknown value

    // Evaluates `text`, or returns an unknown value on error. A text that is a single ${ } keeps the
    // expression's type. In a task's config, sequences that cannot be resolved pass through unchanged, so
    // that `${i}`, `${1:-x}` or `%{http_code}` reach the task. However, an undefined name that is reserved
    // for the agent, such as the misspelled `${NOMAD_PROT_http}` or `${node.clas}`, is an error.
    hcl::Value evaluate(const std::string& text, hcl::Diagnostics& diagnostics);

 private:
    hcl::Value evaluate_each(const std::string& text, hcl::Diagnostics& diagnostics);
    // Evaluates one "${ }". Returns nothing if it should pass through unchanged.
    std::optional<std::string> evaluate_one(const std::string& text, hcl::Diagnostics& diagnostics);

    bool unknown_ = false;
    Variables variables_;  // called once to fill by_name_, then set to null
    std::map<std::string, std::string> by_name_;
    hcl::EvalContext context_;
};

}  // namespace drover::agent
