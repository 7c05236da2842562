// SPDX-License-Identifier: Apache-2.0
// Waits for this server's state to catch up with another server's.
#pragma once
#include "server-lite/replica/replica.h"

namespace drover::server {

// Returns false if the state does not reach `index` within half a second, or if `cancelled` returns true.
// Call it only from a Runtime::waiting_pool().
bool await_index(const Replica& replica, uint64_t index, const std::function<bool()>& cancelled);

}  // namespace drover::server
