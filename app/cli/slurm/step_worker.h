// SPDX-License-Identifier: Apache-2.0
// Runs a step's tasks on one node.
#pragma once
#include <span>

#include "base/sys/init_wire.h"
#include "cli/slurm/step_channel.h"

namespace drover::cli::slurm {

// The entries of a Task frame that are not variables. An absent file means the channel.
inline constexpr const char *kTaskDirectory = ".directory", *kTaskInput = ".input", *kTaskOutput = ".output",
                            *kTaskError = ".error";
inline constexpr const char* kTaskGpus = ".gpus";  // positions among the job's GPUs; absent for all
inline constexpr const char* kTaskPmi = ".pmi";    // if present, the task gets a socket in PMI_FD

// Returns the variables that the task was started with, which tools may since have removed. Empty outside a
// run.
init::Entries enclosing_job();
pid_t init_pid();
std::string own_step_key();

// Blocks all signals but SIGTSTP, and returns a signalfd(2) for them.
UniqueFd capture_signals();

// Replaces this process with a task.
[[noreturn]] void exec_task(std::vector<std::string> command, init::Entries task);
// Serves one step, and ends the process. Kills the tasks if srun is gone.
[[noreturn]] void serve_step(StepChannel channel);
// Becomes the command on rank 0. On other ranks, serves steps until the run is stopped.
Result<int> run_gang_member(std::span<const std::string> command);

}  // namespace drover::cli::slurm
