// SPDX-License-Identifier: Apache-2.0
// The entry point of `drover-logd output`.
#pragma once

namespace drover::logd {

// Runs the copier for a state file (base/sys/log_output_wire.h). Closes `starter` once it holds the lock.
int run_output(const char* state_path, int starter);

}  // namespace drover::logd
