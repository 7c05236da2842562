// SPDX-License-Identifier: Apache-2.0
// When the machine's earlier shutdowns began. If no agent can run at a shutdown, systemd and dockerd end the
// tasks, and drivers later report those exits like any other.
#pragma once
#include <cstdint>
#include <string>

namespace drover::agent {

// drover-tasks.service creates an empty file here when it stops, named after the boot ID.
inline constexpr const char* kShutdownsDir = "/var/lib/drover-tasks";

// Returns the Unix time in nanoseconds at which that boot's shutdown began, or 0 if none was recorded.
int64_t shutdown_time(const std::string& boot_id);

}  // namespace drover::agent
