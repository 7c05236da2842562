// SPDX-License-Identifier: Apache-2.0
// Talks to systemd, on hosts that have it.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::systemd {

// Returns true if this process is the main or a control process of a unit that expects notifications.
bool runs_as_unit();

// Sends a readiness or status message. Does nothing unless runs_as_unit().
void notify(std::string_view message);

// Runs systemctl, and returns its output. Blocks for at most `timeout_ns`.
Result<std::string> systemctl(std::vector<std::string> arguments, int64_t timeout_ns);

struct MountUnit {
    std::string name;
    bool active = false;
};
// Returns the mounts at or above `path`, outermost first, that exist or that systemd wants. Does not access
// the path, so resolve its links first.
std::vector<MountUnit> mounts_of(const std::string& path, int64_t timeout_ns);

// Returns true for an environment variable that describes the unit, and would mislead its child processes.
bool is_unit_variable(std::string_view name);

}  // namespace drover::systemd
