// SPDX-License-Identifier: Apache-2.0
// Gives a task's user access to devices whose nodes on the host are closed to it.
#pragma once
#include <sys/stat.h>
#include <unistd.h>

#include <optional>

#include "base/result.h"

namespace drover::drivers {

// Creates or replaces a node that every user can open. Its directory must keep others out.
inline Status make_open_node(const std::string& path, mode_t type, dev_t number) {
    ::unlink(path.c_str());  // trusted path: the driver's own
    // trusted path: the driver's own
    if (::mknod(path.c_str(), type, number) != 0 || ::chmod(path.c_str(), 0666) != 0)
        return Error::from_errno("create device node " + path);
    return {};
}

// Describes the node, unless every user can open it or it is no device.
inline std::optional<struct stat> closed_node(const std::string& path) {
    struct stat info {};
    // trusted path: from the agent
    if (::stat(path.c_str(), &info) != 0 || (info.st_mode & 0666) == 0666) return {};
    return S_ISCHR(info.st_mode) || S_ISBLK(info.st_mode) ? std::optional(info) : std::nullopt;
}

}  // namespace drover::drivers
