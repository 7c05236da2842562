// SPDX-License-Identifier: Apache-2.0
// Prepares one task of a job for a driver, using those of the agent's hooks that need no cluster.
#pragma once
#include <string>
#include <vector>

#include "agent/task/hooks/hook.h"
#include "model/fwd.h"

namespace drover::cli {

struct TaskIndex {
    int group = 0, task = 0;
};

// Finds the only task that uses `driver`. A nonempty `name` selects by TASK or GROUP/TASK.
Result<TaskIndex> select_task(const model::Job& job, const std::string& driver, const std::string& name);

// Lists the job's settings that have no effect without an agent. `job` must not be canonicalized.
std::vector<std::string> ignored_settings(const model::Job& job, TaskIndex index);

// Places the task on `node` without touching the disk. `client` must outlive the result.
agent::TaskContext place_task(const model::Job& job, TaskIndex index, std::shared_ptr<const model::Node> node,
                              const agentconfig::Client& client, sdk::Capabilities capabilities);

// Creates the task's directories and fills in `config`, except for the driver's own block. The caller must
// destroy `context.dir`, even after a failure.
Status prepare_task(agent::TaskContext& context);

}  // namespace drover::cli
