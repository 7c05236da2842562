// SPDX-License-Identifier: Apache-2.0
// The replicas of a service or system job's group. A replica is a chain of allocations that replace each
// other. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

struct ServiceReplica {
    AllocPtr record;           // the newest allocation; it has ended if the replica waits for a replacement
    int64_t restarted_at = 0;  // by a rolling restart that it has not recovered from
    bool extra = false;        // a service's canary, which runs beside the count
};

std::vector<ServiceReplica> replicas_of(const State& state, const model::Job& job,
                                        const model::TaskGroup& group);
// Returns a copy that compares equal to the job's scaled versions.
model::Job without_counts(model::Job job);
// Returns the live allocations that do not run this version of the job.
std::vector<AllocPtr> outdated_allocs(const State& state, const model::Job& job);
// Returns a group that has served and has no serving replica now, or null.
const model::TaskGroup* group_that_is_down(const State& state, const model::Job& job);

// Returns true for a failed allocation of a service or system job that has been neither replaced nor stopped.
bool is_failed_replica(const AllocRecord& record);
// Returns true for a failed replica, and for one that a deployment has replaced and that is not healthy.
bool may_need_replacement(const AllocRecord& record);
// Returns the allocation that served before an update made way for this unproven one, or null.
AllocPtr updated_predecessor(const State& state, const AllocRecord& record);
// Updates State::at_risk_replicas, which has all that may need a replacement. Either record may be null.
void index_replica_at_risk(State& state, const AllocRecord* before, const AllocRecord* after);
// Returns those of the job with this key, or of all jobs.
std::vector<AllocPtr> replicas_at_risk(const State& state, const std::string& job = "");

}  // namespace drover::server
