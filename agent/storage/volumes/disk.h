// SPDX-License-Identifier: Apache-2.0
// Moves, packs and unpacks an ephemeral disk: alloc/data and each task's local/. The contents are untrusted,
// so symlinks are never followed, and archives hold only directories, regular files and links. Blocking.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

// The directories that make up an ephemeral disk, such as "alloc/data" and "web/local".
using DiskParts = std::vector<std::string>;
DiskParts disk_parts(const std::vector<std::string>& tasks);

bool disk_has_data(const Directory& alloc_dir, const DiskParts& parts);

// Moves a disk between two allocation directories on the same file system. Idempotent.
Status move_disk(const Directory& from, const Directory& to, const DiskParts& parts);

// Returns the next chunk of a tar archive, or an empty string at its end.
using DiskChunks = std::function<Result<std::string>()>;
// Streams the directories `parts` as a tar archive. If `hard_links` is true, hard links within one of these
// directories are preserved. Otherwise each link is sent as a copy of the file.
Result<DiskChunks> pack_disk(Directory alloc_dir, DiskParts parts, bool hard_links);
// Unpacks into `dir`, which must have no other writer, and returns the total file size. Skips entries outside
// `parts`. Blocks of zeros become holes.
Result<uint64_t> unpack_disk(const DiskChunks& chunks, const Directory& dir, const DiskParts& parts);

}  // namespace drover::agent
