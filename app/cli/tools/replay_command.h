// SPDX-License-Identifier: Apache-2.0
// The modes of `sim` that replay CSV files: -task-file and -trace.
#pragma once
#include "cli/framework/verb_flags.h"

namespace drover::cli {

inline constexpr int kExitSimNoCapacity = 2;  // the same exit code as `job run`

// Returns the exit code.
Result<int> run_replay(Invocation& in);

}  // namespace drover::cli
