// SPDX-License-Identifier: Apache-2.0
// The session of `alloc exec`, for other commands that connect the user to a task.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"
#include "ports/exec_session.h"

namespace drover::cli {

// Runs the request with this process's standard input, and returns the exit code. Fails with Cancelled if the
// user types the escape sequence.
Result<int> exec_on_terminal(api::Client& client, const ports::ExecRequest& request, Streams& streams,
                             char escape);

}  // namespace drover::cli
