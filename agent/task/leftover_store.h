// SPDX-License-Identifier: Apache-2.0
// Stores the tasks that the TaskReaper must remember across restarts, one file each. The files outlive their
// allocations and the state database, and an operator may delete them. Blocking and thread-safe.
#pragma once
#include <map>
#include <optional>
#include <string>

#include "base/result.h"
#include "proto/model/agent_report.pb.h"

namespace drover::agent {

using PluginProblem = model::NodeReport::PluginProblem;

struct TaskId {
    std::string alloc_id, task, suffix;
};
// Splits ALLOC/TASK/SUFFIX. Returns nothing for an ID that no task runner can have made, such as a
// prefetch's.
std::optional<TaskId> parse_task_id(const std::string& task_id);

class LeftoverStore {
 public:
    explicit LeftoverStore(const std::string& state_dir);

    std::map<std::string, PluginProblem> load() const;  // by task ID
    // These take only IDs that parse_task_id() accepts.
    Status put(const std::string& task_id, const PluginProblem& task) const;
    bool contains(const std::string& task_id) const;
    void erase(const std::string& task_id) const;

 private:
    std::string path(const std::string& task_id) const;

    const std::string dir_;
};

}  // namespace drover::agent
