// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <span>
#include <string>

#include "base/json.h"

namespace drover::agent {

// Returns the fields of a ProbedVolume, or "errno". Blocks while the volume does not respond.
// If nothing is automounted below the path, tries to mount one of `automounts`.
nlohmann::json inspect_volume(const std::string& path, std::span<char*> automounts);

// Opens the directories, which are relative to `root`, as the user with the `ids` "UID,GID,GROUP...". Returns
// the first "path" that cannot be reached, with an "errno" unless autofs failed to mount it. Blocks likewise.
nlohmann::json inspect_directories(const std::string& ids, const std::string& root, std::span<char*> paths);

}  // namespace drover::agent
