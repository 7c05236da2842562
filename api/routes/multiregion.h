// SPDX-License-Identifier: Apache-2.0
// Registers or stops a multiregion job in each of its regions, using the caller's token.
#pragma once
#include "api/server/context.h"

namespace drover::api {

// Both respond with the result from the request's own region, which must be one of the job's.
void register_everywhere(const ExchangePtr& exchange, cluster::JobRegisterRequest request);
// Also works for a single-region job.
void deregister_everywhere(const ExchangePtr& exchange, cluster::JobDeregisterRequest request);

}  // namespace drover::api
