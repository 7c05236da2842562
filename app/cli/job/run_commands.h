// SPDX-License-Identifier: Apache-2.0
// Finds the run that a command's argument names.
#pragma once
#include <optional>

#include "cli/framework/command.h"
#include "cli/job/run_ref.h"

namespace drover::cli {

// Parses the argument, and reads its run. A job's exact ID goes before an index suffix and before a prefix.
// Prints any error.
std::optional<model::Run> find_named_run(Invocation& in, api::Client& client, RunRef& ref, bool brief);

}  // namespace drover::cli
