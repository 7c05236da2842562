// SPDX-License-Identifier: Apache-2.0
// Measures the disk space that tasks use. Blocking.
#pragma once
#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <span>
#include <string>

namespace drover {

struct FileUsage {
    uint64_t bytes = 0, inodes = 0;
    friend FileUsage operator+(FileUsage a, FileUsage b) { return {a.bytes + b.bytes, a.inodes + b.inodes}; }
};

// Returns what is taken below `path`, or nothing if it is missing. Follows no link and enters no mount. Each
// entry counts as at least one block. Returns early, with a part, once `cancelled` is true.
FileUsage tree_usage(const std::string& path, const std::atomic<bool>& cancelled = false);

inline uint64_t tree_disk_bytes(const std::string& path) {
    return tree_usage(path).bytes;
}

// Returns what is taken by deleted files that the processes keep open, except for files in memory.
FileUsage deleted_file_usage(std::span<const pid_t> processes);

}  // namespace drover
