// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <sys/statvfs.h>

#include <algorithm>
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

// Returns true if less than 5% of the path's file system is available, up to 2 GiB or 100,000 inodes.
// `margin` scales these thresholds. Blocking.
inline bool is_disk_nearly_full(const std::string& path, double margin = 1) {
    struct statvfs fs {};
    if (::statvfs(path.c_str(), &fs) != 0) return false;
    const auto is_low = [margin](uint64_t available, uint64_t total, uint64_t enough) {
        return static_cast<double>(available) < margin * static_cast<double>(std::min(total / 20, enough));
    };
    return is_low(fs.f_bavail * fs.f_frsize, fs.f_blocks * fs.f_frsize, uint64_t{2} << 30) ||
           is_low(fs.f_ffree, fs.f_files, 100'000);
}

}  // namespace drover
