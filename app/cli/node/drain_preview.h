// SPDX-License-Identifier: Apache-2.0
// Shows what a drain would do.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

// Lists the node's allocations. Returns the exit code of `node drain -dry-run`.
int preview_drain(Invocation& in, api::Client& client, const std::string& node_id);
// Warns about the allocations that fit on no other node, if the servers can tell.
void warn_of_unmovable(Invocation& in, api::Client& client, const std::string& node_id);

}  // namespace drover::cli
