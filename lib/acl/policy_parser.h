// SPDX-License-Identifier: Apache-2.0
// Parses and validates ACL policies.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::model {
class PolicyRules;
}

namespace drover::acl {

inline constexpr size_t kPolicyBytesMax = 1u << 20;

// Parses a policy in HCL or JSON. Returns InvalidArgument for unknown keys, levels and capabilities and for
// invalid names, with one `<name>:<line>,<col>: ...` line per error.
Result<model::PolicyRules> parse_policy(const std::string& text, const std::string& name);

}  // namespace drover::acl
