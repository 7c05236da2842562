// SPDX-License-Identifier: Apache-2.0
// Tells whether the members of a batch gang failed because one of them was interrupted. The servers can learn
// of the interruption long before those failures, or only after they have acted on them. Everything is
// derived from the job's allocations, which are stored as long as the job. Pure.
#pragma once
#include <optional>
#include <set>
#include <span>

#include "server-lite/state/state.h"

namespace drover::server {

struct GangIncident {
    int64_t rank = 0;  // of the interrupted member
    int64_t time = 0;  // Unix ns; members placed before it ran alongside the interrupted one
};

// Returns the latest interruption that explains the failures among `members`, if any. `members` has the
// newest allocation of each rank, or null. Replacing all members at once closes an incident.
std::optional<GangIncident> find_gang_incident(const State& state, std::span<const AllocPtr> members,
                                               int64_t now);

// Returns the times of those reschedules of `members` that turned out to be due to a peer's node: it was
// already silent or shutting down, but the servers did not know yet.
std::set<int64_t> excused_reschedules(const State& state, std::span<const AllocPtr> members);
void remove_reschedules(model::RescheduleTracker& tracker, const std::set<int64_t>& times);

// Returns true if the client's report shows a shutdown or a fault of its node.
bool reports_interruption(const model::Allocation& report);

}  // namespace drover::server
