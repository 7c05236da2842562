// SPDX-License-Identifier: Apache-2.0
// An allocation's ephemeral disk on its way to the next: alloc/data, and local/ of each task. Tasks have
// written all of it, so no link is ever followed, and only directories, files and links travel. Blocking.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

using DiskParts = std::vector<std::string>;  // the directories that hold one: "alloc/data", "web/local"
DiskParts disk_parts(const std::vector<std::string>& tasks);

bool disk_has_data(const Directory& alloc_dir, const DiskParts& parts);

// Between the directories of two allocations on one file system. Again is fine: what has moved is not there
// any more.
Status move_disk(const Directory& from, const Directory& to, const DiskParts& parts);

// Each call gives more of a tar archive, and nothing at its end.
using DiskPieces = std::function<Result<std::string>()>;
// With `hard_links`, the names of one file within a part are sent as links; otherwise as copies.
Result<DiskPieces> pack_disk(Directory alloc_dir, DiskParts parts, bool hard_links);
// Into a directory that nobody else writes. What is not below one of the parts is left out. Answers how many
// bytes the files have. Blocks of zeros become holes.
Result<uint64_t> unpack_disk(const DiskPieces& pieces, const Directory& dir, const DiskParts& parts);

}  // namespace drover::agent
