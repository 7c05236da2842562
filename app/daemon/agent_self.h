// SPDX-License-Identifier: Apache-2.0
// What an agent says of itself over HTTP: the configuration in /v1/agent/self and its part of agent-info.
#pragma once
#include "api/server/http_server.h"
#include "daemon/agent_process.h"

namespace drover::daemon {

// The "config" object of /v1/agent/self under Nomad's names. Secrets are never in it.
std::string self_config_json(const AgentSettings& settings);

// uptime and process figures: the "runtime" section of agent-info.
std::map<std::string, std::map<std::string, std::string>> runtime_stats();

}  // namespace drover::daemon
