// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <sys/statvfs.h>

#include <cstdint>
#include <string>

namespace drover {

// Returns true if the path's file system has no free inode, or less than 1 MiB available. Blocking.
inline bool is_disk_full(const std::string& path) {
    constexpr uint64_t kAvailableBytesMin = 1u << 20;
    struct statvfs fs {};
    if (::statvfs(path.c_str(), &fs) != 0 || fs.f_blocks == 0) return false;
    return fs.f_bavail * fs.f_frsize < kAvailableBytesMin || (fs.f_files > 0 && fs.f_ffree == 0);
}

}  // namespace drover
