// SPDX-License-Identifier: Apache-2.0
// Who owns a run, and who else may read its files, script and output, or change it. Pure.
#pragma once
#include "proto/raft/command.pb.h"
#include "server-lite/auth/token_resolver.h"

namespace drover::server {

// Whom a caller acts for. Both are empty without ACLs.
struct Person {
    std::string name;      // of the token; also the key in a namespace's `users`
    std::string identity;  // of a login; empty for a token that was made by hand
};
// A workload acts for the owner of its own job, but never with a management token's exemption.
Person person_of(const State& state, const Caller& caller);

void set_owner(const Person& person, model::Job& job);
const std::string& owner_name(const model::Job& job);
bool owns(const Person& person, const model::Job& job);
bool owns(const Person& person, const model::Run& record);

// Returns null if the namespace does not list the token's name.
const std::string* mapped_user(const model::Namespace& ns, const std::string& name);
bool maps_users(const State& state, std::string_view ns);

// Where tokens map to Unix users, only its owner and management tokens have access to a version of a run.
// Everyone has access to other jobs, as far as their capabilities go.
bool has_run_access(const State& state, const Caller& caller, const model::Job& job);
// Returns false for what `read-job` allows. Such requests get jobs without their private parts instead.
bool needs_run_access(const acl::RequiredCapability& capability);
Status check_run_access(const State& state, const Caller& caller, const model::Job& job);
// Returns the job or, without access to it, only its shape and resources.
JobPtr visible_job(const State& state, const Caller& caller, JobPtr job);
void remove_private_parts(model::Job& job);

// Makes the command record who changes the run, unless that is its owner.
void note_foreign_change(const State& state, const Caller& caller, const model::Job& job,
                         std::string_view action, cmd::Command& command);

}  // namespace drover::server
