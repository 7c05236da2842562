// SPDX-License-Identifier: Apache-2.0
// Validates a namespace's partitions, and applies one to a job. Pure.
#pragma once
#include "base/result.h"
#include "server-lite/state/state.h"

namespace drover::server::admission {

Status validate_partitions(const model::NamespaceRuns& settings);
// Gives the job the nodes and the priority of its partition. Call it before the job gets other defaults.
// A stored job keeps the nodes that it has, so that a changed partition does not move it.
Status apply_partition(const State& state, model::Job& job);

}  // namespace drover::server::admission
