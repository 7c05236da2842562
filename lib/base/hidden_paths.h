// SPDX-License-Identifier: Apache-2.0
// The list of host paths that tasks must not see. The agent stores it in the drivers' state directory, and
// whatever builds a task's root reads it at each start, so a reload needs no plugin restart.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover {

// `paths` are absolute and need not exist.
Status write_hidden_paths(const std::string& task_state_dir, const std::vector<std::string>& paths);
// Empty if no list was written.
Result<std::vector<std::string>> read_hidden_paths(const std::string& task_state_dir);

// Returns the hidden paths that a mount of `source` would expose, as suffixes of it: "/drover.d" for "/etc",
// or "" if `source` itself is hidden. Resolves links, and omits missing paths and those below another result.
std::vector<std::string> hidden_below(const std::string& source, const std::vector<std::string>& hidden);

}  // namespace drover
