// SPDX-License-Identifier: Apache-2.0
// The snapshot file: a .tar.gz of meta.json, keys.json (only with root keys), state.bin (length-prefixed
// records) and SHA256SUMS. It is streamed, since it may be larger than memory.
#pragma once
#include <functional>
#include <string>

#include "proto/raft/snapshot.pb.h"
#include "server-lite/fsm/snapshot.h"

namespace drover::server {

struct ArchiveInfo {
    uint64_t bytes = 0;
    std::string sha256;  // checksum of the whole file
};
// Writes a snapshot file. The caller sets the index, term and time in `meta`. `state` is called twice, and
// must write the same records both times.
Result<ArchiveInfo> write_archive(int fd, cmd::BackupMeta meta, const SnapshotWriter& state,
                                  const cmd::KeyBundle* keys = nullptr);

// Reads a snapshot from `fd`, which must be at offset 0, and passes each record to `record`. Checksums are
// verified only at the end, so validate the file in a first pass before acting on its records. `file` is the
// name used in errors. `keys` receives the encrypted root keys, if the snapshot has any.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, const raft::RecordSink& record,
                                     cmd::KeyBundle* keys = nullptr);

// Loads the file's whole state, or explains why this version cannot read it.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, StateReader& state,
                                     cmd::KeyBundle* keys = nullptr);

}  // namespace drover::server
