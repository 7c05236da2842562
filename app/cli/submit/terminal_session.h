// SPDX-License-Identifier: Apache-2.0
// Shows an interactive run, whose init keeps the command's terminal or pipes. After a break, it attaches
// again through any server, without losing or repeating input or output.
#pragma once
#include "cli/submit/interrupt_handler.h"
#include "cli/submit/run_spec.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {

// Returns when the run has ended. The watcher must have been updated.
Status run_terminal_session(Streams& io, api::Client& client, RunWatcher& watcher, const RunSpec& spec,
                            const InterruptHandler& interrupt);

}  // namespace drover::cli
