// SPDX-License-Identifier: Apache-2.0
// Containers that Nomad started. Labels cannot be added to a container, so the task's state directory has a
// copy of the handle, which names the container by its ID.
#pragma once
#include <optional>

#include "adopt/handle.h"

namespace drover::drivers {

Status save_adopted(const std::string& task_dir, const std::string& driver_state);
// Returns nothing for a task that drover started.
std::optional<migrate::AdoptedTask> load_adopted(const std::string& task_dir);

// Returns the Unix time from which to collect a task's output, or nothing while Nomad's logger collects it.
std::optional<int64_t> collect_logs_since(const std::string& task_dir);

}  // namespace drover::drivers
