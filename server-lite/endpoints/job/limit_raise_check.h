// SPDX-License-Identifier: Apache-2.0
// Keeps a backfilled job from extending its time limit into another job's reservation.
#pragma once
#include "server-lite/endpoints/common.h"

namespace drover::server {

// Fails with PermissionDenied if the new version of a job would delay a reservation, unless the caller has
// operator:write.
Status check_limit_raise(const DutyRef<Evaluations>& current_evaluations, const State& state,
                         const Caller& caller, const model::Job& job, int64_t now);

}  // namespace drover::server
