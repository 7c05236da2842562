// SPDX-License-Identifier: Apache-2.0
// POSIX ustar archives of one file, in which the daemon takes and returns files.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace drover::drivers {

std::string tar_of_file(std::string_view name, unsigned mode, std::string_view content);

// Returns nothing unless the first entry is a complete regular file.
std::optional<std::string> file_in_tar(std::string_view tar);

}  // namespace drover::drivers
