// SPDX-License-Identifier: Apache-2.0
// Decides whether a server may discard its cluster to join another one (joinable_server.h).
#pragma once
#include "base/result.h"

namespace drover::server {

class Replica;

// Fails with FailedPrecondition unless this server is its cluster's only member and holds no data that a user
// wrote.
Status check_unused_cluster(const Replica& replica);

}  // namespace drover::server
