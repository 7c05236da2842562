// SPDX-License-Identifier: Apache-2.0
// Turns a streaming exec into one that returns its output.
#pragma once
#include <functional>
#include <string>

#include "drover/exec.h"

namespace drover::sdk {

// Calls `run` with a stream that behaves as run_exec_captured() describes. Errors name `command`.
Result<ExecOutput> capture_exec(const std::string& command, int64_t timeout_ns, size_t output_bytes_max,
                                const std::function<Result<ExitResult>(ExecStream&)>& run);

}  // namespace drover::sdk
