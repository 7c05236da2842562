// SPDX-License-Identifier: Apache-2.0
// Checks the `telemetry` block and the syslog keys of an agent's configuration.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::jobspec {

// Returns the syslog(3) constant for a facility name in any case, such as "local0".
std::optional<int> syslog_facility(std::string_view name);

// Returns one line for each invalid value.
std::string telemetry_findings(const agentconfig::AgentConfig& config);

}  // namespace drover::jobspec
