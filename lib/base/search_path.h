// SPDX-License-Identifier: Apache-2.0
// Searches this process's PATH for programs that drover itself runs. Task commands are resolved by
// drivers/common, in the task's file system.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace drover {

inline constexpr const char* kDefaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

// Returns the PATH environment variable, or `kDefaultPath` if it is empty.
std::string search_path();

// Returns the first executable with this name. Ignores relative directories.
std::optional<std::string> find_program(std::string_view name, const std::string& folders = search_path());

}  // namespace drover
