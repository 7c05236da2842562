// SPDX-License-Identifier: Apache-2.0
// Saves and restores the state of a running server. Both block for as long as the file takes.
#pragma once
#include <optional>

#include "server-lite/backup/archive.h"
#include "server-lite/backup/data_key.h"

namespace drover::cluster {
class RestoreRequest;
}

namespace drover::server {

struct Core;

// With a data key, includes the root keys and fails if one that `state` uses is missing.
Result<ArchiveInfo> save_snapshot(Core& core, const State& state, int fd,
                                  const std::optional<DataKey>& data_key);

// On the leader. Checks the file and its root keys, then replicates it; the last log entry switches all
// servers to the new state. Returns that entry's index.
Result<uint64_t> restore_snapshot(Core& core, int fd, const cluster::RestoreRequest& request);

}  // namespace drover::server
