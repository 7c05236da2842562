// SPDX-License-Identifier: Apache-2.0
// Opens an EtcdLog from the `server { log { } }` block, and migrates an existing Raft log to etcd.
#pragma once
#include <memory>

#include "server-lite/log/consensus.h"
#include "server-lite/options.h"

namespace drover::server::etcd {

// Validates the connection settings, without contacting etcd.
Status check_config(const agentconfig::Server& config);

// `dir` is the server's local log directory, or empty if it stores nothing on disk.
Result<std::unique_ptr<raft::Consensus>> open(const ServerOptions& server, Runtime& runtime,
                                              raft::StateMachine& fsm, const std::string& dir,
                                              uint64_t snapshot_threshold);

// Fails with FailedPrecondition if the log in `dir` was migrated to etcd, which makes the local copy stale.
Status check_not_in_etcd(const std::string& dir);

}  // namespace drover::server::etcd
