// SPDX-License-Identifier: Apache-2.0
// Enforces the stored admission policies on a job. Evaluation can take seconds, so it must not run on a
// thread that serves connections or applies the log.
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
};

// Fails if the job violates a mandatory policy. Appends advisory and overridden violations to `warnings`.
Status enforce(const State& state, const Submission& submission, std::string& warnings);

// Checks a stored job version against the hard-mandatory policies that have changed since it was admitted, as
// if its submitter registered it again.
Status recheck(const State& state, const model::Job& job);

}  // namespace drover::server::admission
