// SPDX-License-Identifier: Apache-2.0
// /v1/agent/schedulers: the scheduler workers of this agent's server.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void list_schedulers(const ExchangePtr& exchange);
void get_schedulers_config(const ExchangePtr& exchange);
void set_schedulers_config(const ExchangePtr& exchange);

}  // namespace drover::api
