// SPDX-License-Identifier: Apache-2.0
// Mounts and removes a tmpfs in a driver's state directory. Callers must pass a path that no task can access.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::sdk {

// Creates the directory with mode 0700 and mounts a tmpfs on it, unless it has one. Returns false, and
// leaves a plain directory, if this process may not mount.
Result<bool> mount_memory_dir(const std::string& path);

// Unmounts the tmpfs at `path` and all mounts below it. Does nothing if `path` is not a mount point.
Status unmount_memory_dir(const std::string& path);
// Like unmount_memory_dir(), and also removes the directory.
Status remove_memory_dir(const std::string& path);

}  // namespace drover::sdk
