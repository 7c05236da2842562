// SPDX-License-Identifier: Apache-2.0
// Decides whether a server may discard its cluster to join another one (joinable_server.h).
#pragma once
#include "base/result.h"

namespace drover::server {

class Replica;

// FailedPrecondition, with the reason, unless the server is alone and holds nothing that a user wrote.
Status check_unused_cluster(const Replica& replica);

}  // namespace drover::server
