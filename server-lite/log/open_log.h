// SPDX-License-Identifier: Apache-2.0
// Selects and configures the log engine, Raft or etcd. Add a new engine here and to the conformance test.
#pragma once
#include <memory>

#include "server-lite/log/consensus.h"
#include "server-lite/options.h"

namespace drover::server {

namespace raft {
class Network;
}

// Opens the log and replays its stored entries into `fsm`. `network` must outlive the log; it is null if
// there are no other servers.
Result<std::unique_ptr<raft::Consensus>> open_log(const ServerOptions& server, Runtime& runtime,
                                                  raft::StateMachine& fsm, raft::Network* network = nullptr);

}  // namespace drover::server
