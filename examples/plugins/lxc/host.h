// SPDX-License-Identifier: Apache-2.0
// Checks whether this machine can run the driver's containers.
#pragma once
#include <string>

#include "container.h"

namespace lxc {

// The search path for LXC's commands, and the default for tasks.
inline constexpr char kDefaultPath[] = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

// Returns LXC's version, or an error if LXC is missing or too old.
Result<std::string> lxc_version();

// Returns the first problem that would make every task fail, and its fix.
Status check_host(const std::string& image_dir, const std::string& state_dir,
                  const std::string& cgroup_parent);

}  // namespace lxc
