// SPDX-License-Identifier: Apache-2.0
// Converts a job and its submitter to the HCL values that rules see.
#pragma once
#include "hcl/value.h"
#include "server-lite/auth/token_resolver.h"

namespace drover::server::admission {

// Returns the job with the field names of the API. Lists and maps are never null, an unset scalar is zero,
// and an absent block is null. Fails if the job exceeds kJobValuesMax.
Result<hcl::Value> job_value(const model::Job& job);

// Describes the caller without its secret.
hcl::Value submitter_value(const State& state, const Caller& caller);

}  // namespace drover::server::admission
