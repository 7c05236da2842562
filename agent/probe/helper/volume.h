// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string>

#include "base/json.h"

namespace drover::agent {

// Returns the fields of a ProbedVolume, or "errno". Blocks while the volume does not respond.
nlohmann::json inspect_volume(const std::string& path);

}  // namespace drover::agent
