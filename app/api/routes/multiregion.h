// SPDX-License-Identifier: Apache-2.0
// Registers or stops a multiregion job in each of its regions, using the caller's token.
#pragma once
#include "api/server/context.h"

namespace drover::api {

// These functions register or deregister a job in all its regions. The request must be addressed to one of
// those regions, and the response carries that region's result.
void register_everywhere(const ExchangePtr& exchange, cluster::JobRegisterRequest request);
// Deregisters a job in all its regions. Also accepts a job that has only one region.
void deregister_everywhere(const ExchangePtr& exchange, cluster::JobDeregisterRequest request);

}  // namespace drover::api
