// SPDX-License-Identifier: Apache-2.0
// Runs a command in a task for callers other than `alloc exec`.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"
#include "ports/exec_session.h"

namespace drover::cli {

// Forwards stdin, stdout and stderr without a terminal, and returns the command's exit code.
Result<int> exec_with_streams(api::Client& client, const ports::ExecRequest& request, Streams& streams);

}  // namespace drover::cli
