// SPDX-License-Identifier: Apache-2.0
// Finds out what the log entry at an index did, for the response to a write or to its retry. Later entries
// may have changed the same objects, and a response must never describe those.
#pragma once
#include "proto/cluster/cluster.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the time of the entry, or 0 if it had no request ID.
int64_t write_time(const State& state, uint64_t index);

// Returns the version of the job that was current after the entry, or null if it is no longer stored.
JobPtr job_version_at(const State& state, std::string_view ns, std::string_view id, uint64_t index);

// Returns the job's modify index after the entry. Without that version, returns `index`, which cannot match a
// later version in a check-and-set.
uint64_t job_modify_index_at(const State& state, std::string_view ns, std::string_view id, uint64_t index);

// Builds the response to a write that changed the node or created evaluations for it.
cluster::NodeUpdateResponse node_updated_at(const State& state, std::string_view node_id, uint64_t index);

// Returns the error for a write that was applied, but whose response cannot be built any more. `what` names
// its result, for example "dispatched job".
Error superseded_error(std::string_view what, uint64_t index);

}  // namespace drover::server
