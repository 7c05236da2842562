// SPDX-License-Identifier: Apache-2.0
// Turns Slurm's counts of tasks, CPUs and GPUs into equal requests for each node. Pure.
#pragma once
#include "cli/slurm/options.h"

namespace drover::cli::slurm {

// As the options give them; 0 if absent.
struct Counts {
    int64_t nodes = 0, tasks = 0, tasks_per_node = 0, tasks_per_gpu = 0;
    int64_t cpus_per_task = 0, cpus_per_gpu = 0, min_cpus = 0;
    int64_t gpus = 0, gpus_per_node = 0, gpus_per_task = 0;
    std::string gpu_model;
    struct Resource {  // an item of --gres
        std::string type, model;
        int64_t count = 0;
    };
    std::vector<Resource> other_devices;  // of each node
};
Result<Counts> read_counts(const Options& options);

struct NodeSize {
    int64_t cpus = 0, gpus = 0;
    bool holds(const NodeSize& other) const { return cpus >= other.cpus && gpus >= other.gpus; }
};

struct JobShape {
    std::vector<int64_t> tasks;  // of each node
    NodeSize node;
};
// Without a count of nodes, takes the fewest of `available` that suffice, or else one.
Result<JobShape> shape_job(const Counts& counts, std::span<const NodeSize> available);

// The node attributes that the job's nodes must share, and had better share; empty for none.
struct Topology {
    std::string required, preferred;
};
Result<Topology> read_topology(const Options& options, int64_t nodes);

inline int64_t divide_up(int64_t total, int64_t parts) {
    return (total + parts - 1) / parts;
}
// Divides the tasks evenly, with the remainder on the first nodes.
std::vector<int64_t> spread_tasks(int64_t tasks, int64_t nodes);
std::string format_node_counts(const std::vector<int64_t>& counts);  // such as "2(x3),1"

}  // namespace drover::cli::slurm
