// SPDX-License-Identifier: Apache-2.0
// Records which tasks belong to one ProcessDriver of one agent, since others may share its state directory.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::sdk {

// Has one file per task, from before the task is prepared until it is cleaned up. The files are not synced,
// so the index can miss a task, but it never lists another's. Thread-safe.
class TaskIndex {
 public:
    // `agent_dir` identifies the agent. If it is empty, the index records nothing.
    TaskIndex(const std::string& state_dir, const std::string& driver, const std::string& agent_dir);

    void add(const std::string& task_id) const;
    void remove(const std::string& task_id) const;
    Result<std::vector<std::string>> list() const;

 private:
    std::string dir_;
};

}  // namespace drover::sdk
