// SPDX-License-Identifier: Apache-2.0
// Applies and enforces a namespace's `runs` block: shared volumes, time limits, and the Unix user of each
// token. Pure.
#pragma once
#include "server-lite/auth/run_owner.h"

namespace drover::server::admission {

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

// What a registration asks for besides its job.
struct OwnerIntent {
    bool takes_over = false;
    bool brings_environment = false;
};
// Gives a new version of a job its owner, Unix user and private environment, and the default time limit.
// Someone else's run keeps these if only its time limit, its priority or whether it is stopped changes.
// Otherwise the version is the caller's, which needs `takes_over` if the run would lose its user or
// environment.
Status assign_owner(const State& state, const Caller& caller, OwnerIntent intent, model::Job& job);
// Fails if a command in the allocation would run as another Unix user than the caller's, or could read
// someone else's private environment.
Status check_exec_user(const State& state, const Caller& caller, const AllocRecord& record);

}  // namespace drover::server::admission
