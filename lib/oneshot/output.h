// SPDX-License-Identifier: Apache-2.0
// Parses and validates plugins' JSON output. As in Go, keys are case-insensitive and unknown keys are
// ignored. Output may hold secrets, so errors quote no value except the plugin's "error" field.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::oneshot {

using StringMap = std::map<std::string, std::string>;

struct CreatedVolume {
    std::string path;
    int64_t bytes = 0;
};

// Returns the version from a plugin's `fingerprint` output. If `type` is not empty, fails unless the output's
// "type" field equals it.
Result<std::string> read_version(std::string_view output, std::string_view type);
Result<StringMap> read_secret(std::string_view output);
Result<CreatedVolume> read_created_volume(std::string_view output);
// Returns the "error" field, truncated to fit a task event, or "" if there is none.
std::string read_error_message(std::string_view output);

}  // namespace drover::oneshot
