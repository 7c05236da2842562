// SPDX-License-Identifier: Apache-2.0
// Finds out why a job is unhealthy. The result reveals nothing beyond the `read-job` capability. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

struct Diagnosis {
    enum class Cause { None, Allocation, Check, Placement, Dependency };
    Cause cause = Cause::None;
    std::string description = {};
    int64_t time = 0;  // Unix ns; 0 if unknown
    std::string alloc_id = {};
    std::string task = {};
};

// Explains `health`, which must be from the same state. For a parent job, explains its last run.
Diagnosis diagnose_job(const State& state, const model::Job& job, const model::JobHealth& health);
// Returns the latest task failure among a deployment's allocations, or else a failed placement.
Diagnosis diagnose_deployment(const State& state, const model::Deployment& deployment);

// Summarizes why a placement failed.
std::string placement_obstacles(const model::AllocationMetric& metric);

// Returns the text as one line of limited length.
std::string summary_line(std::string_view text);
// Explains why an allocation failed or restarts.
Diagnosis diagnose_alloc(const AllocRecord& record);

}  // namespace drover::server
