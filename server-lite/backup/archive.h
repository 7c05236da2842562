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

// Streams the records from `fd`, which must be at offset 0. Checksums are verified only at the end, so a
// caller that acts on the records must read the file twice. Errors name `file`. `keys` stays empty if the
// file has none.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, const raft::RecordSink& record,
                                     cmd::KeyBundle* keys = nullptr);

// Loads the file's whole state, or explains why this version cannot read it.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, StateReader& state,
                                     cmd::KeyBundle* keys = nullptr);

}  // namespace drover::server
