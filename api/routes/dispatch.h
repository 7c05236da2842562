// SPDX-License-Identifier: Apache-2.0
// Handlers for the table of routes in jobs.cpp.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void dispatch_job(const ExchangePtr& exchange);
void dispatch_payload(const ExchangePtr& exchange);  // the body is the payload
void force_periodic(const ExchangePtr& exchange);

}  // namespace drover::api
