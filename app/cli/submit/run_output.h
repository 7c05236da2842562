// SPDX-License-Identifier: Apache-2.0
// Prints the stdout and stderr of a run's tasks, for `drover submit` and `drover job logs`.
#pragma once
#include "cli/submit/run_watcher.h"

namespace drover::cli {

// Prints the output of every attempt, of all tasks or only of `task`. With `follow`, returns when the run has
// ended. The watcher must have been updated. Returns false if some output is missing, which it has reported.
Result<bool> print_run_output(const Streams& io, const api::Client& client, RunWatcher& watcher, bool follow,
                              const std::string& task = "");

}  // namespace drover::cli
