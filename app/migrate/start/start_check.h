// SPDX-License-Identifier: Apache-2.0
// Finds the tasks that drover would refuse to start, by running the agent's and the bundled drivers' own
// checks. Starts no task, and contacts no daemon.
#pragma once
#include <map>
#include <memory>
#include <vector>

#include "agent/options.h"
#include "base/result.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::migrate {

struct TaskToStart {
    std::shared_ptr<const model::Allocation> alloc;  // with its job
    std::shared_ptr<const model::Node> node;
    std::string name;
    bool runs_here = false;                          // so its files and its user must exist on this machine
    std::map<std::string, std::string> env = {};     // of that run; includes the variables from templates
    std::map<std::string, std::string> mounts = {};  // of that run: host paths by volume
};

struct StartVerdict {
    enum Kind {
        Starts,
        Refused,
        NeedsFiles,  // it does not run here, and the check stopped at a missing file or user
        Unchecked,   // for example, the check stopped at a variable whose value is unknown
    };
    Kind kind = Starts;
    std::string reason = {};
};

// Returns a verdict for each task.
Result<std::vector<StartVerdict>> check_starts(const agentconfig::AgentConfig& config,
                                               const std::vector<agent::PluginBlock>& plugins,
                                               const std::vector<TaskToStart>& tasks);

// Applies driver.allowlist and driver.denylist.
Status check_driver_allowed(const agentconfig::Client& client, const std::string& driver);

}  // namespace drover::migrate
