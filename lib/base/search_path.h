// SPDX-License-Identifier: Apache-2.0
// Finds the programs that drover itself starts, along the PATH of this process. The commands of tasks are
// looked up by drivers/common, as the task sees the files.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace drover {

inline constexpr const char* kDefaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

// PATH, or kDefaultPath when it is empty.
std::string search_path();

// The first file of that name that may be executed. Folders that are not absolute are left out.
std::optional<std::string> find_program(std::string_view name, const std::string& folders = search_path());

}  // namespace drover
