// SPDX-License-Identifier: Apache-2.0
// Parses the node, task and job lists that `drover sim` replays. docs/operating/simulator.md has the columns.
#pragma once
#include <vector>

#include "base/result.h"

namespace drover::server::replay {

inline constexpr int64_t kWholeGpu = 1000;  // in milli-GPUs

struct NodeSpec {
    int64_t cpu_milli = 0, memory_mb = 0, gpus = 0;
    std::string model = "simulated";
};

// What one allocation requests.
struct TaskSpec {
    int64_t cpu_milli = 0, memory_mb = 0, gpus = 0;
    int64_t gpu_milli = kWholeGpu;         // of each GPU
    std::vector<std::string> models = {};  // empty accepts any
};

struct JobRecord {
    std::string team;
    int64_t submitted_ns = 0, duration_ns = 0, gpus = 0;
    int64_t limit_ns = 0;           // 0 means unlimited
    int64_t priority = 0;           // 0 means the default
    int64_t gpu_milli = kWholeGpu;  // of each GPU
};

struct JobTrace {
    std::vector<JobRecord> jobs;
    size_t skipped = 0;  // rows without GPUs, or of jobs that have not run to an end
};

// Returns true for a valid name of a team or a GPU model.
bool is_trace_name(std::string_view text);

Result<std::vector<NodeSpec>> parse_nodes(std::string_view csv);
Result<std::vector<TaskSpec>> parse_tasks(std::string_view csv);
// Reads drover's columns, or the output of Slurm's `sacct -P`. In job_trace.cpp.
Result<JobTrace> parse_jobs(std::string_view csv);

}  // namespace drover::server::replay
