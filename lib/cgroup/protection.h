// SPDX-License-Identifier: Apache-2.0
// Makes memory reservations effective on cgroup v2, where a cgroup's memory.low counts only as far as each of
// its ancestors has as much. Giving the ancestors more than the sum would protect all tasks' memory, since
// the kernel shares out the surplus.
#pragma once
#include "cgroup/cgroup.h"

namespace drover::cgroup {

// Returns the sum of the reservations below `parent`, in bytes. Passes it up through the slices in which
// third-party drivers put their tasks.
uint64_t sum_reservations(const std::string& parent, const Layout& layout = mounted());

// Sets memory.low of `parent` to `bytes`, and changes each ancestor's by the same amount, but not to less
// than the sum of its children's. Asks systemd to do so for the cgroups that it owns. Blocks.
Status protect_memory(const std::string& parent, uint64_t bytes, const Layout& layout = mounted());

}  // namespace drover::cgroup
