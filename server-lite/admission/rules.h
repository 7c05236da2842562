// SPDX-License-Identifier: Apache-2.0
// Parses and evaluates the rules of one admission policy (docs/operating/admission-policies.md). Rules cannot
// read files, the environment, the clock or random numbers.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "hcl/expression.h"

namespace drover::server::admission {

struct Rule {
    enum class Each { Job, Group, Task };
    std::string name;
    Each each = Each::Job;
    hcl::ExpressionPtr when;  // may be null
    hcl::ExpressionPtr condition;
    hcl::ExpressionPtr error_message;
};

// Parses a policy. `name` is the file name in error messages.
Result<std::vector<Rule>> parse_rules(const std::string& name, std::string_view text);

// Finds mistakes that do not depend on the job, such as unknown variables, fields and functions.
Status check_rules(const std::vector<Rule>& rules);

// Returns a context for rules, with a fresh evaluation budget. The values come from input.h.
hcl::EvalContext rule_context(hcl::Value job, hcl::Value submitter, hcl::Value operation);

// Returns a message for each violation, up to kViolationsMax. A rule that cannot be evaluated is violated.
std::vector<std::string> find_violations(const std::vector<Rule>& rules, const hcl::EvalContext& context);

}  // namespace drover::server::admission
