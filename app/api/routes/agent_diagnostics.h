// SPDX-License-Identifier: Apache-2.0
// Handlers for an agent's log and host. Each serves the agent that `node_id` or `server_id` names.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void monitor_agent(const ExchangePtr& exchange);
void export_agent_log(const ExchangePtr& exchange);
void describe_agent_host(const ExchangePtr& exchange);

}  // namespace drover::api
