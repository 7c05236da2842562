// SPDX-License-Identifier: Apache-2.0
// Which engine keeps a server's log, and how its configuration becomes the engine's options. An engine is
// added here, and in raft_io/conformance_test.cpp.
#pragma once
#include <memory>

#include "server-lite/log/consensus.h"

namespace drover::server {

struct Core;
namespace raft {
class Network;
}

// With what is stored applied to the core's state already. `network` reaches the other servers and outlives
// the log; null: there are none.
Result<std::unique_ptr<raft::Consensus>> open_log(Core& core, raft::Network* network = nullptr);

}  // namespace drover::server
