// SPDX-License-Identifier: Apache-2.0
// The text of a policy, as operators write it.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::model {
class PolicyRules;
}

namespace drover::acl {

inline constexpr size_t kPolicyBytesMax = 1u << 20;

// Reads HCL or its JSON. Strict, for who writes a policy: unknown keys, levels, capabilities and names that
// nothing can have are InvalidArgument, one a line, `<name>:<line>,<col>: ...`.
Result<model::PolicyRules> parse_policy(const std::string& text, const std::string& name);

}  // namespace drover::acl
