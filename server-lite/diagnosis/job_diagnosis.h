// SPDX-License-Identifier: Apache-2.0
// Finds out why a job is unhealthy. The result reveals nothing beyond the `read-job` capability. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// One thing that keeps a job from running as submitted.
struct JobBlocker {
    // All causes but `Wait` explain the job's health status. A wait is listed beside that status.
    enum class Cause { None, Allocation, Check, Placement, Dependency, Wait };
    // A routine one is shown only with its job. An informational one is listed, but needs no operator.
    enum Severity { Routine, Info, Warning, Critical };

    Cause cause = Cause::None;
    std::string description = {};
    int64_t time = 0;  // Unix ns; 0 if unknown
    std::string alloc_id = {};
    std::string task = {};
    // The diagnose functions leave these to job_blockers(). docs/operating/health.md lists the kinds.
    std::string kind = {};
    Severity severity = Warning;
};

// Explains `health`, which must be from the same state. For a parent job, explains its last run.
JobBlocker diagnose_job(const State& state, const model::Job& job, const model::JobHealth& health);
// Returns the job's latest evaluation that could not place an allocation, or null.
EvalPtr latest_failed_placement(const State& state, const model::Job& job);
// Returns the latest task failure among a deployment's allocations, or else a failed placement.
JobBlocker diagnose_deployment(const State& state, const model::Deployment& deployment);

}  // namespace drover::server
