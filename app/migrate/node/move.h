// SPDX-License-Identifier: Apache-2.0
// `drover migrate node`: writes drover's client state from that of a stopped Nomad client.
#pragma once
#include "agent/options.h"
#include "base/result.h"
#include "proto/agent/config.pb.h"

namespace drover::migrate {

struct NodeMove {
    std::string node_id;
    bool already_moved = false;
    size_t allocs = 0, tasks = 0;  // running
    std::vector<std::string> warnings;
    std::vector<std::string> start_problems;  // tasks that can be adopted, but would fail at their next start
};

// `config` has all directories filled in. `nomad_dir` is Nomad's data_dir or state_dir, and is only read.
// Checks everything before its first change, and can be killed and repeated.
Result<NodeMove> move_node(const agentconfig::AgentConfig& config,
                           const std::vector<agent::PluginBlock>& plugins, const std::string& nomad_dir,
                           bool dry_run);

}  // namespace drover::migrate
