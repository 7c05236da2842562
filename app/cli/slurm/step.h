// SPDX-License-Identifier: Apache-2.0
#pragma once
#include "cli/slurm/commands.h"
#include "cli/slurm/step_worker.h"

namespace drover::cli::slurm {

// Runs the command as a step of the enclosing job, and returns the highest exit code of its tasks.
Result<int> run_step(const Call& call, init::Entries& job);

struct StepNode {
    std::string name;
    StepChannel channel;
    bool takes_input = false;  // it has not confirmed the latest input
    bool done = false;
};
// Passes input, output and signals until the tasks have ended. A time limit of 0 means none.
int relay_step(const Call& call, std::vector<StepNode>& nodes, const std::vector<int64_t>& tasks,
               int64_t time_limit_ns);

}  // namespace drover::cli::slurm
