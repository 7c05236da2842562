// SPDX-License-Identifier: Apache-2.0
// Prints the stdout and stderr of a run's tasks, for `drover submit` and `drover job logs`.
#pragma once
#include "cli/submit/run_watcher.h"

namespace drover::cli {

struct OutputSelection {
    bool follow = false;                     // until the run has ended
    std::string task = {};                   // empty for all
    std::optional<int64_t> last_lines = {};  // of each log that exists already
};

// Prints the output of every attempt. The watcher must have been updated. Returns false if some output is
// missing, which it has reported.
Result<bool> print_run_output(const Streams& io, const api::Client& client, RunWatcher& watcher,
                              const OutputSelection& selection);

}  // namespace drover::cli
