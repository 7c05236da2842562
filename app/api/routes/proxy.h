// SPDX-License-Identifier: Apache-2.0
// Finds the agent that must serve a request about an allocation, a node or a server, and forwards the request
// to it. A node that cannot be dialled is reached through a reverse tunnel.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void forward_to_alloc(const ExchangePtr& exchange, const std::string& alloc_id);
void forward_to_node(const ExchangePtr& exchange, const std::string& node_id);
// Calls `local` if the request is for this agent, and otherwise forwards it to the agent that its `node_id`
// or `server_id` names.
void route_to_agent(const ExchangePtr& exchange, void (*local)(const ExchangePtr&));

}  // namespace drover::api
