// SPDX-License-Identifier: Apache-2.0
// Validates namespaces and quotas, and checks jobs against their namespace's restrictions.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {
class QuotaSpec;
}

namespace drover::server {

struct State;

Status admit_namespace(const model::Namespace& one);
// Validates the quota, and sets the hash of each of its limits.
Status admit_quota(model::QuotaSpec& quota);

// Checks the job's task drivers, network modes and node pool against its namespace. The error lists the
// allowed values. Jobs that already run are not checked again.
Status admit_to_namespace(const State& state, const model::Job& job);

}  // namespace drover::server
