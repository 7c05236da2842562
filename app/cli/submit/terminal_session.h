// SPDX-License-Identifier: Apache-2.0
// `drover submit -tty`. The run's task is a keeper script, and the user's command runs beside it, as with
// `alloc exec`. The CLI sends the keeper heartbeats. The keeper exits with the command's exit code,
// or when the heartbeats stop, so the run ends whatever happens to the CLI or the network.
#pragma once
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {

std::vector<std::string> terminal_keeper_command();

// Connects the terminal to the command once the run has started, and returns when the run has ended. The
// watcher must have been updated.
Status run_terminal_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec);

}  // namespace drover::cli
