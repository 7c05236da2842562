// SPDX-License-Identifier: Apache-2.0
// Lists the cgroups and directories that the systemd unit's client has used since the boot, so that a purge
// of the package finds them without a configuration.
#pragma once
#include <set>
#include <string>

#include "base/files.h"
#include "base/strings.h"

namespace drover::daemon {

// Exists while drover-tasks.service is active.
inline constexpr const char* kTasksUnitDir = "/run/drover-tasks";
inline constexpr const char* kCgroupsRecord = "cgroups";
inline constexpr const char* kDirectoriesRecord = "directories";

inline std::set<std::string> read_unit_record(const char* name) {
    std::set<std::string> lines;
    for (auto& line : split(read_file(join_path(kTasksUnitDir, name), 1 << 20).value_or(""), '\n'))
        if (!line.empty()) lines.insert(std::move(line));
    return lines;
}

inline Status add_to_unit_record(const char* name, const std::string& line) {
    auto lines = read_unit_record(name);
    if (line.empty() || !lines.insert(line).second) return {};
    return write_file_durable(join_path(kTasksUnitDir, name), join({lines.begin(), lines.end()}, "\n"));
}

}  // namespace drover::daemon
