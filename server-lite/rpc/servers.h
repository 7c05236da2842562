// SPDX-License-Identifier: Apache-2.0
// Where the servers of this region are (host:port), as clients are told.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::server {

struct Core;

// This one too; none when there is one that is reached in its process alone.
std::vector<std::string> server_addresses(const Core& core);
std::string leader_address(const Core& core);  // empty: none is known
// Unavailable, with the reason, if this server has no leader or does not apply the log.
Status server_health(const Core& core);

}  // namespace drover::server
