// SPDX-License-Identifier: Apache-2.0
// An interactive run below feature level 5, where a job cannot ask the init for a session. The task only
// holds the resources, and the command runs through exec, so it ends with its connection.
#pragma once
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {

// Returns the task's command.
std::vector<std::string> session_keeper_command();
// Returns when the run has ended. The watcher must have been updated.
Status run_exec_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec);

}  // namespace drover::cli
