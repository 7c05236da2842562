// SPDX-License-Identifier: Apache-2.0
// Stops what a drover agent has left running, except what it adopted from Nomad.
#pragma once
#include "agent/store/store.h"
#include "migrate/node/back.h"

namespace drover::migrate {

// Returns true if drover has started the task, or was about to, and has not cleaned up after it.
bool has_own_instance(const client::TaskRecord& record);

// Stops drover's own tasks through their drivers, removes its own networks, and shuts down the plugins and
// logd. Returns the IDs of the tasks. The caller holds the state directory's lock. Repeatable.
Result<std::vector<std::string>> stop_own_processes(const agentconfig::AgentConfig& config,
                                                    const ReturnOptions& request,
                                                    const agent::Store::Contents& state);

}  // namespace drover::migrate
