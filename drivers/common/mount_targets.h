// SPDX-License-Identifier: Apache-2.0
// Finds where a container's mounts really land. The runtime follows links in a mount's target, and a task can
// plant one in any directory that is mounted earlier.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::drivers {

struct PlannedMount {
    std::string source;  // a path of the host; anything else names a new file system or a volume
    std::string target;
    bool is_image = false;  // its links are part of the root file system, and are followed
};

// Returns the resolved targets of `mounts`, which must be in the order of mounting. Fails if a target leads
// through a link in an earlier mount. `root` is empty if the root file system is not available.
Result<std::vector<std::string>> resolve_mount_targets(const std::string& root,
                                                       std::vector<PlannedMount> mounts);

}  // namespace drover::drivers
