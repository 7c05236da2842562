// SPDX-License-Identifier: Apache-2.0
// Validates namespaces and quotas.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {
class QuotaSpec;
}

namespace drover::server {

struct State;

Status check_isolation_name(const std::string& name);  // accepts an empty name
// Validates the namespace. If it omits its isolation level or priority ceiling, fills in the stored values.
Status admit_namespace(const State& state, model::Namespace& one);
// Validates the quota, and sets the hash of each of its limits.
Status admit_quota(model::QuotaSpec& quota);

}  // namespace drover::server
