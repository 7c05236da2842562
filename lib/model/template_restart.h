// SPDX-License-Identifier: Apache-2.0
// The rules of rolling restarts after a template change that clients, servers and tools share.
#pragma once
#include <cstdint>
#include <string_view>

#include "model/fwd.h"

namespace drover::model {

// Begins the task event with which a client reports that a restart is held back.
inline constexpr std::string_view kRestartHeldPrefix = "Restarts when allocation";

// Returns whether a user wrote an update block for this group of a job that has no defaults filled in yet. A
// block that lists all the default values does not count, because Nomad's CLI sends one for every service
// job.
bool has_written_update(const Job& submitted, const TaskGroup& group);
// Returns whether the group's update block asks for rolling restarts. The servers give a written block that
// has only default values an explicit template_deadline, which makes it count.
bool uses_rolling_restart(const TaskGroup& group);
// Returns how long one allocation may hold a template change back, in ns.
int64_t template_deadline(const TaskGroup& group);

}  // namespace drover::model
