// SPDX-License-Identifier: Apache-2.0
// Registers or stops a multiregion job in each of its regions, using the caller's token.
#pragma once
#include "api/server/context.h"

namespace drover::api {

// Both functions respond with the result from the region that the request addresses, which must be one of the
// job's regions.
void register_everywhere(const ExchangePtr& exchange, cluster::JobRegisterRequest request);
// Also works for a single-region job.
void deregister_everywhere(const ExchangePtr& exchange, cluster::JobDeregisterRequest request);

}  // namespace drover::api
