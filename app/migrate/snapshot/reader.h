// SPDX-License-Identifier: Apache-2.0
// Reads the file that `nomad operator snapshot save` writes, one record at a time.
#pragma once
#include <functional>

#include "migrate/codec/msgpack.h"

namespace drover::migrate {

inline constexpr uint64_t kSnapshotBytesMax = 32ull << 30;  // uncompressed
inline constexpr uint64_t kRecordBytesMax = 128u << 20;

struct SnapshotId {
    uint64_t index = 0;  // in Nomad's Raft log
    std::string sha256;  // of the state, in hex
};

using RecordVisitor = std::function<Status(int type, Record& record)>;

// Passes each record to `visit`. Checksums are verified last, so act on the records only after success.
// `file` is the name used in errors.
Result<SnapshotId> read_nomad_snapshot(int fd, const std::string& file, const RecordVisitor& visit);

// Reads the content of state.bin: a header, then pairs of a type byte and a record.
Status read_nomad_records(std::istream& stream, const RecordVisitor& visit);

}  // namespace drover::migrate
