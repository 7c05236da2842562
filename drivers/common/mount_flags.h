// SPDX-License-Identifier: Apache-2.0
// A bind mount begins with its source's restrictions, but the remount that makes it read-only drops those
// that it does not repeat.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::drivers {

struct MountRestrictions {
    unsigned long flags = 0;           // for mount(2)
    std::vector<std::string> options;  // the same, as in mount(8)
};

// Returns which of ro, nosuid, nodev, noexec and nosymfollow the mount that contains `path` has.
Result<MountRestrictions> mount_restrictions(const std::string& path);

}  // namespace drover::drivers
