// SPDX-License-Identifier: Apache-2.0
// /v1/metrics: what is measured now, as Nomad's JSON or, when the configuration allows it, as Prometheus' text.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void metrics(const ExchangePtr& exchange);

}  // namespace drover::api
