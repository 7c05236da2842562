// SPDX-License-Identifier: Apache-2.0
// Runs a step in a job from outside it, and shows its session until it ends.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli::slurm {

struct JoinedStep {
    std::string alloc_id;
    std::vector<std::string> command;
    bool tty = false;
};

// Returns the step's exit code.
Result<int> run_joined_step(Streams& io, api::Client& client, const JoinedStep& step);

}  // namespace drover::cli::slurm
