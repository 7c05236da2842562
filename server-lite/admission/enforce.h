// SPDX-License-Identifier: Apache-2.0
// The admission path of every request that starts work: the namespace's rules, then the stored admission
// policies. Evaluating policies can take seconds, so it must not run on a thread that serves connections or
// applies the log.
#pragma once
#include "server-lite/auth/token_resolver.h"

namespace drover::server::admission {

// Validates a policy before it is stored, and fills in its default scope.
Status validate_policy(const State& state, model::AdmissionPolicy& policy);

struct Submission {
    const model::Job& job;  // as it will be stored
    const Caller& caller;
    std::string_view operation;  // "register", "revert", "scale" or "dispatch"
    bool policy_override = false;
    bool only_reduces = false;  // it lowers a count, which even a job that its namespace refuses may do
};

// Fails if the namespace or a mandatory policy refuses the job. Appends advisory and overridden violations to
// `warnings`.
Status enforce(const State& state, const Submission& submission, std::string& warnings);

// Checks a stored job version against its namespace only, which is cheap enough for any thread.
Status recheck_namespace(const State& state, const model::Job& job);

// Checks a stored job version against its namespace, and against the hard-mandatory policies that have
// changed since it was admitted, as if its submitter registered it again.
Status recheck(const State& state, const model::Job& job);

}  // namespace drover::server::admission
