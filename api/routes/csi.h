// SPDX-License-Identifier: Apache-2.0
// The handlers of csi.cpp for paths that it shares with others: they are chosen by ?type=csi.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void list_csi_volumes(const ExchangePtr& exchange);
void list_csi_plugins(const ExchangePtr& exchange);

}  // namespace drover::api
