// SPDX-License-Identifier: Apache-2.0
// Completes the agent's `consul` and `vault` blocks from the environment variables of those programs' CLIs.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agentconfig {
class Consul;
class Vault;
}  // namespace drover::agentconfig

namespace drover::model {

// Returns the variable's value, or "". A cluster other than the default reads NAME_<cluster>, so that it is
// never sent the default cluster's credentials.
std::string cluster_variable(const std::string& name, const std::string& cluster);

// Fills in the keys that the block omits. Errors name the invalid variable.
Status apply_environment(agentconfig::Consul& block);
Status apply_environment(agentconfig::Vault& block);

}  // namespace drover::model
