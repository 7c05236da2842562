// SPDX-License-Identifier: Apache-2.0
// Saves and restores snapshots of a running server's state. The functions block until they finish.
#pragma once
#include <optional>

#include "server-lite/backup/archive.h"
#include "server-lite/backup/data_key.h"

namespace drover::cluster {
class RestorePreview;
class RestoreRequest;
}  // namespace drover::cluster

namespace drover::server {

class KeyExchange;
class Keyring;
class Replica;

// Writes a snapshot of `state` to `fd`. If `data_key` is set, the snapshot includes the root keys, encrypted
// with it, and saving fails if a root key in use is missing.
Result<ArchiveInfo> save_snapshot(const Replica& replica, Keyring& keyring, const State& state, int fd,
                                  const std::optional<DataKey>& data_key);

// The leader that a snapshot is restored on.
struct RestoreTarget {
    Replica& replica;
    Keyring& keyring;
    KeyExchange* key_exchange;  // null if root keys are not shared with other servers
    // The leadership term in which the restore must finish. It cannot continue in a later term, because a new
    // leader discards the imported root keys that the state does not list yet.
    uint64_t term;
    std::function<Status(uint32_t level)> await_feature_level;
};

// Validates the snapshot and its root keys, then replicates it; the last log entry switches all servers to
// the new state. Returns that entry's index.
Result<uint64_t> restore_snapshot(const RestoreTarget& target, int fd,
                                  const cluster::RestoreRequest& request);

// Makes the same checks, and lists what the restore would do.
Result<cluster::RestorePreview> preview_snapshot(const RestoreTarget& target, int fd,
                                                 const cluster::RestoreRequest& request);

}  // namespace drover::server
