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

// The bytes or the inodes of a file system.
struct DiskSupply {
    uint64_t total = 0, available = 0;
    uint64_t threshold = 0;  // with less available, the file system is nearly full

    // Returns how much must be freed to reach `margin` times the threshold.
    uint64_t missing(double margin) const {
        return std::max(static_cast<uint64_t>(margin * static_cast<double>(threshold)), available) -
               available;
    }
};

struct DiskSpace {
    DiskSupply bytes, inodes;
};

// The thresholds are 5%, up to 2 GiB and 100,000 inodes. All is 0 if the path is missing. Blocking.
inline DiskSpace read_disk_space(const std::string& path) {
    struct statvfs fs {};
    if (::statvfs(path.c_str(), &fs) != 0) return {};
    const auto supply = [](uint64_t total, uint64_t available, uint64_t enough) {
        return DiskSupply{total, available, std::min(total / 20, enough)};
    };
    return {supply(fs.f_blocks * fs.f_frsize, fs.f_bavail * fs.f_frsize, uint64_t{2} << 30),
            supply(fs.f_files, fs.f_ffree, 100'000)};
}

inline bool is_disk_nearly_full(const std::string& path) {
    const auto space = read_disk_space(path);
    return space.bytes.missing(1) > 0 || space.inodes.missing(1) > 0;
}

}  // namespace drover
