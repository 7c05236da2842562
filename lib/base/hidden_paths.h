// SPDX-License-Identifier: Apache-2.0
// The list of host paths that tasks must not see. The agent stores it in the drivers' state directory. It is
// read each time a task's root file system is built, so a configuration reload needs no plugin restart.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover {

// Ends a hidden directory whose links are already resolved. It is accessed only if a source contains it, so
// it may be on a file system that hangs.
inline constexpr std::string_view kResolvedDirectory = "/.";

// Stores the list of host paths to hide from tasks. The paths must be absolute, but need not exist.
Status write_hidden_paths(const std::string& task_state_dir, const std::vector<std::string>& paths);
// Returns the stored paths, or an empty list if none were written.
Result<std::vector<std::string>> read_hidden_paths(const std::string& task_state_dir);

// Returns the `hidden` paths that mounting `source` would expose, without the `source` prefix. For example,
// source "/etc" and hidden "/etc/drover.d" give "/drover.d"; if `source` itself is hidden, the result is "".
// Symlinks are resolved. Paths that do not exist or lie below another result are omitted.
std::vector<std::string> hidden_below(const std::string& source, const std::vector<std::string>& hidden);

}  // namespace drover
