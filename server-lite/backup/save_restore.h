// SPDX-License-Identifier: Apache-2.0
// Saves and restores snapshots of a running server's state. Both functions block until they finish.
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

// Validates the snapshot and its root keys, then replicates it; the last log entry switches all servers to
// the new state. Returns that entry's index. Runs on the leader, and fails if `term` ends, because a new term
// discards pending root keys. `key_exchange` may be null.
Result<uint64_t> restore_snapshot(Core& core, int fd, const cluster::RestoreRequest& request);

}  // namespace drover::server
