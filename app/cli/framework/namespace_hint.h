// SPDX-License-Identifier: Apache-2.0
// Points out a mistyped namespace, for which the API returns empty lists.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

// Prints a warning if the selected namespace does not exist. Costs one request.
void warn_of_unknown_namespace(const Invocation& in, api::Client& client);

}  // namespace drover::cli
