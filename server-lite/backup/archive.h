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
    std::string sha256;  // of the whole file
};
// `meta`: index, term and time. `state` is called twice and writes the same both times.
Result<ArchiveInfo> write_archive(int fd, cmd::BackupMeta meta, const SnapshotWriter& state,
                                  const cmd::KeyBundle* keys = nullptr);

// Hands each record over as it is read from `fd`, which is at the beginning. Only when this returns is it
// sure that the file is whole: who acts on the records reads it twice. Errors name `file`.
// `keys` stays empty if the file has none.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, const raft::RecordSink& record,
                                     cmd::KeyBundle* keys = nullptr);

// The state that is in the file, whole; or why this version cannot read it.
Result<cmd::BackupMeta> read_archive(int fd, const std::string& file, StateReader& state,
                                     cmd::KeyBundle* keys = nullptr);

}  // namespace drover::server
