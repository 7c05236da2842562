// SPDX-License-Identifier: Apache-2.0
// Whether a namespace or a quota may be stored, and whether a job may be in its namespace. Pure.
#pragma once
#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {
class QuotaSpec;
}

namespace drover::server {

struct State;

Status admit_namespace(const model::Namespace& one);
// Fills in the hashes of its limits.
Status admit_quota(model::QuotaSpec& quota);

// What the namespace lets its jobs have: task drivers, network modes, node pools. The error says what is
// allowed. Jobs that run stay.
Status admit_to_namespace(const State& state, const model::Job& job);

}  // namespace drover::server
