// SPDX-License-Identifier: Apache-2.0
// Handlers for the volume and plugin lists, used when the request has ?type=csi.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void list_csi_volumes(const ExchangePtr& exchange);
void list_csi_plugins(const ExchangePtr& exchange);

}  // namespace drover::api
