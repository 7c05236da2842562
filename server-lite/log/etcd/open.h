// SPDX-License-Identifier: Apache-2.0
// How `server { log { } }` becomes an EtcdLog, and what a server that had a log of its own brings along.
#pragma once
#include <memory>

#include "server-lite/log/consensus.h"

namespace drover::server {
struct Core;
}

namespace drover::server::etcd {

// For open_log alone. `dir` is where the server keeps its log, or kept it until now; empty: nowhere.
Result<std::unique_ptr<raft::Consensus>> open(Core& core, const std::string& dir,
                                              uint64_t snapshot_threshold);

// FailedPrecondition when the log of this directory has gone to etcd: what is there is old.
Status check_not_in_etcd(const std::string& dir);

}  // namespace drover::server::etcd
