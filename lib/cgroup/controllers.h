// SPDX-License-Identifier: Apache-2.0
// Checks that the host has the cgroup controllers that tasks need.
#pragma once
#include <initializer_list>

#include "cgroup/cgroup.h"

namespace drover::cgroup {

// Returns FailedPrecondition with the names of the missing controllers, if there are any.
Status require_controllers(std::initializer_list<const char*> names, const Layout& layout = mounted());

// Checks the controllers that enforce a task's `resources` block.
inline Status require_resource_controllers(const Layout& layout = mounted()) {
    return require_controllers({"cpu", "memory"}, layout);
}

}  // namespace drover::cgroup
