// SPDX-License-Identifier: Apache-2.0
// Measures the disk space that tasks use. Blocking.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <span>
#include <string>

namespace drover {

// Returns the space taken below `path`, or 0 if it is missing. Follows no link and enters no mount. Each
// entry counts as at least one block, so that many empty files, which use up inodes, are noticed.
uint64_t tree_disk_bytes(const std::string& path);

// Returns the space taken by deleted files that the processes keep open, except for files in memory.
uint64_t deleted_file_bytes(std::span<const pid_t> processes);

}  // namespace drover
