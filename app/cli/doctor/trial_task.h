// SPDX-License-Identifier: Apache-2.0
// Runs a small task, to see whether a driver that reports itself as healthy can run one.
#pragma once
#include "agent/host/driver.h"
#include "agent/task/hooks/hook.h"
#include "cli/doctor/checks.h"

namespace drover::cli::doctor {

// Returns the client's alloc_dir, or its nearest ancestor if it does not exist yet.
std::string nearest_existing_alloc_dir(const Host& host);

// Returns the mount point at or above `path` if it has the option noexec, and otherwise "".
std::string noexec_mount(const std::string& path);

struct Trial {
    std::string config;  // the task's config block, as JSON
    int64_t memory_mb;
    std::function<Status(agent::TaskContext&)> prepare;  // adds files and devices
};
// Runs a script from the task's local/ directory, like an artifact.
Trial script_trial();

// Runs the task in a temporary directory on the file system of alloc_dir, and returns its output. Blocks, and
// removes the task and its files.
Result<std::string> run_trial_task(const Host& host, agent::Driver& driver, const std::string& state_dir,
                                   const std::string& cgroup_parent, const Trial& trial);

}  // namespace drover::cli::doctor
