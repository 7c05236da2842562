// SPDX-License-Identifier: Apache-2.0
// Applies and enforces a namespace's `runs` block: shared volumes, time limits, and the Unix user of each
// token. Pure.
#pragma once
#include "server-lite/auth/token_resolver.h"

namespace drover::server::admission {

// Returns the value for Job.submitter, which is also the caller's key in `users`. A workload acts for the
// submitter of its own job, but never with a management token's exemption.
std::string submitter_of(const State& state, const Caller& caller);

Status validate_run_settings(const model::NamespaceRuns& settings);

// Returns true if every job of the namespace may mount the host volume in this way.
bool is_shared_volume(const State& state, const std::string& ns, const model::VolumeRequest& volume);

// Gives the namespace's default time limit to the batch groups that have none.
void add_default_time_limits(const State& state, model::Job& job);
// Adds the default time limit, and gives the caller's Unix user to the tasks that have none. In a dispatched
// job, that user replaces the parent's.
void apply_run_settings(const State& state, const Caller& caller, model::Job& job);

// Fails if a group may run for too long, or if a task would not run as the caller's Unix user.
Status check_run_settings(const State& state, const Caller& caller, const model::Job& job);
// Checks a stored job against `ns` as if its submitter registered it again.
Status recheck_run_settings(const State& state, const model::Namespace& ns, const model::Job& job);

// Gives a new version of a job its submitter, Unix user and private environment, and the default time limit.
// A run keeps its owner's if only its time limit, its priority or whether it is stopped has changed.
// Otherwise the version is the caller's. Returns false if that drops a private environment.
bool assign_owner(const State& state, const Caller& caller, model::Job& job);
// Fails if a command in the allocation would run as another Unix user than the caller's, or could read
// someone else's private environment.
Status check_exec_user(const State& state, const Caller& caller, const AllocRecord& record);

}  // namespace drover::server::admission
