// SPDX-License-Identifier: Apache-2.0
// Converts an agent's configuration to the JSON of /v1/agent/self, with Nomad's field names.
#pragma once
#include <nlohmann/json_fwd.hpp>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

// Replaces credentials with "<redacted>", and omits free-form blocks, such as a plugin's `config`.
nlohmann::json redacted_config_json(const agentconfig::AgentConfig& config);

}  // namespace drover::daemon
