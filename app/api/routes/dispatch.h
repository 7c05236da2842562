// SPDX-License-Identifier: Apache-2.0
// Handlers for the route table in jobs.cpp.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void dispatch_job(const ExchangePtr& exchange);
void dispatch_payload(const ExchangePtr& exchange);  // uses the request body as the job's payload
void next_periodic(const ExchangePtr& exchange);

}  // namespace drover::api
