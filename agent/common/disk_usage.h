// SPDX-License-Identifier: Apache-2.0
// Reads the usage of a file system, for host statistics and garbage collection.
#pragma once
#include <sys/statvfs.h>

#include "base/result.h"
#include "proto/model/node.pb.h"

namespace drover::agent {

inline Status read_disk_usage(const std::string& path, model::HostDiskStats& out) {
    struct statvfs fs {};
    if (::statvfs(path.c_str(), &fs) != 0) return Error::from_errno(fmt::format("statvfs {}", path));
    const uint64_t size = fs.f_blocks * fs.f_frsize;
    const uint64_t used = size - fs.f_bfree * fs.f_frsize;
    out.set_size(size);
    out.set_used(used);
    out.set_available(fs.f_bavail * fs.f_frsize);
    const uint64_t reachable = used + out.available();
    if (reachable > 0)
        out.set_used_percent(100.0 * static_cast<double>(used) / static_cast<double>(reachable));
    if (fs.f_files > 0) {
        out.set_inodes_used_percent(100.0 * static_cast<double>(fs.f_files - fs.f_ffree) /
                                    static_cast<double>(fs.f_files));
    }
    return {};
}

}  // namespace drover::agent
