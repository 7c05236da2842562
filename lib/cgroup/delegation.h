// SPDX-License-Identifier: Apache-2.0
// The client's parent cgroup inside the subtree that systemd delegates to a unit. cgroup v2 only.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "cgroup/cgroup.h"

namespace drover::cgroup {

// The unit that holds all tasks; see tools/packaging/drover-tasks.service.
inline constexpr const char* kTasksUnit = "drover-tasks.service";

// Returns true if `parent` lies directly in that unit's cgroup.
bool is_delegated(std::string_view parent);

// Returns `parent`, followed by the place where tasks ran before it became the default, if there is one.
std::vector<std::string> current_and_former_parents(const std::string& parent);

// Moves the unit's own processes into a child cgroup, because a cgroup with processes cannot enable
// controllers for its children. Does nothing unless is_delegated(parent).
Status vacate_unit_cgroup(const std::string& parent, const Layout& layout = mounted());

}  // namespace drover::cgroup
