// SPDX-License-Identifier: Apache-2.0
// Dependencies between jobs. Their progress is stored in the dependent job's summary, so it outlives the jobs
// that it refers to. fsm/dependencies.cpp updates it.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns why dependencies keep the job from being scheduled, or an empty string if they do not.
std::string dependency_hold(const State& state, const model::Job& job);
// Returns true if the job's `start_after` has not come, and nothing of the job runs yet.
bool awaits_start_time(const State& state, const model::Job& job, int64_t now);
// Returns the job itself or, while a service's update waits for its dependencies, the version that was
// deployed before. That one has the counts to which the job has been scaled since.
JobPtr version_to_run(const State& state, const JobPtr& job);
// Returns an earlier version of a job with the counts to which the job has been scaled since.
model::Job with_later_scaling(const State& state, model::Job version);
// Returns that earlier version as it is stored, or null.
JobPtr version_kept_running(const State& state, const model::Job& job);
// Describes such an update, or returns an empty string.
std::string deferred_update(const State& state, const model::Job& job);
// Returns the jobs, in all namespaces, that will be scheduled once their dependencies are met.
std::vector<JobPtr> jobs_awaiting_dependencies(const State& state);
// Returns when the job was submitted, its last dependency was met or its `start_after` came, whichever is
// last.
int64_t eligible_time(const State& state, const model::Job& job);

// Returns the dependencies' statuses for a job that is about to be registered. Fails on unknown jobs and
// cycles. In a paired one, all indexes still wait.
Result<std::vector<model::DependencyStatus>> initial_dependencies(const State& state, const model::Job& job,
                                                                  int64_t now);

// Add a summary's waiting dependencies to State::dependents, and remove them.
void index_dependencies(State& state, const model::JobSummary& summary);
void unindex_dependencies(State& state, const model::JobSummary& summary);
// Returns the IDs of the jobs that wait for this one.
std::vector<std::string> dependents_of(const State& state, const JobId& id);

}  // namespace drover::server
