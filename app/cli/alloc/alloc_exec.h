// SPDX-License-Identifier: Apache-2.0
// The session of `alloc exec`, for other commands that connect the user to a task.
#pragma once
#include <optional>

#include "api/client/client.h"
#include "cli/framework/command.h"
#include "ports/exec_session.h"

namespace drover::cli {

// Runs the request with this process's standard input, and returns the exit code. With `escape`, it uses
// the terminal, and fails with Cancelled if the user types the escape sequence.
Result<int> exec_with_streams(api::Client& client, const ports::ExecRequest& request, Streams& streams,
                              std::optional<char> escape = std::nullopt);

}  // namespace drover::cli
