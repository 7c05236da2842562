// SPDX-License-Identifier: Apache-2.0
// Passing a /v1/client request on to the agent whose node has the allocation, by HTTP, once: a request that
// was passed on already is never passed on again.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void forward_to_alloc(const ExchangePtr& exchange, const std::string& alloc_id);
void forward_to_node(const ExchangePtr& exchange, const std::string& node_id);
// Calls `local` if the request is for this agent, and otherwise forwards it to the agent that its `node_id`
// or `server_id` names.
void route_to_agent(const ExchangePtr& exchange, void (*local)(const ExchangePtr&));

}  // namespace drover::api
