// SPDX-License-Identifier: Apache-2.0
// Jobs with a `multiregion` block: what is asked of one is asked of each of its regions, with the caller's
// token.
#pragma once
#include "api/server/context.h"

namespace drover::api {

// Both answer with what the request's own region said. `request.write` names one of the job's regions.
void register_everywhere(const ExchangePtr& exchange, cluster::JobRegisterRequest request);
// Also for a job of one region.
void deregister_everywhere(const ExchangePtr& exchange, cluster::JobDeregisterRequest request);

}  // namespace drover::api
