// SPDX-License-Identifier: Apache-2.0
// Chooses a step's nodes, CPUs and GPUs within its job. Steps hold theirs as locks on the bytes of a file, so
// parallel steps spread out or wait, and a step that dies frees them.
#pragma once
#include "base/fd.h"
#include "base/sys/init_wire.h"
#include "cli/slurm/job_shape.h"

namespace drover::cli::slurm {

struct StepRequest {
    std::vector<std::string> job_nodes;
    NodeSize node;                   // what the job has on each
    std::vector<size_t> candidates;  // positions in job_nodes
    std::vector<int64_t> tasks;      // of each of the step's nodes
    int64_t cpus_per_task = 1, gpus_per_task = 0;
    int64_t gpus_per_node = 0;  // without either count, the tasks see all GPUs and hold none
    // What each task sees of the step's GPUs, if that is not `gpus_per_task`.
    bool sees_all_gpus = false;
    int64_t tasks_per_gpu = 0;
    std::vector<int64_t> gpu_map;  // by the task's number on its node
    std::string ignored_binding;
    bool overlaps = false;  // holds nothing, and does not wait

    int64_t gpus_for(int64_t count) const { return std::max(gpus_per_node, gpus_per_task * count); }
};
// Returns the GPUs of a node's task, out of those that the step holds there. Empty means all of the job's.
std::vector<int64_t> gpus_of_task(const StepRequest& request, std::vector<int64_t> held, int64_t local);
// `job` has the variables that the job began with, and `env` the current ones.
Result<StepRequest> read_step_request(const Options& options, init::Entries job, init::Entries env);

struct StepPlan {
    struct Node {
        size_t position = 0;
        int64_t tasks = 0;
        std::vector<int64_t> gpus;
    };
    int64_t id = 0;
    std::vector<Node> nodes;  // empty if other steps are in the way
    UniqueFd locks;
};
Result<StepPlan> plan_step(const StepRequest& request, const std::string& lock_path);

}  // namespace drover::cli::slurm
