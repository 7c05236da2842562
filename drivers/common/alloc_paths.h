// SPDX-License-Identifier: Apache-2.0
// Resolves the paths that a job gives relative to its task's directory.
#pragma once
#include <string>
#include <string_view>

#include "base/directory.h"
#include "drover/types.h"

namespace drover::drivers {

// These take resolved paths. A dangling link is not missing.
bool is_missing(const std::string& path);
bool is_inside(const std::string& path, const std::string& dir);

// Resolves a job's `path`. Returns InvalidArgument, naming `field`, if it leads out of the allocation, also
// by a symlink. The file need not exist as long as its parents stay inside.
Result<std::string> path_in_alloc(const sdk::TaskConfig& task, const std::string& path,
                                  std::string_view field);

// Returns the file that `load` names.
Result<Directory::Entry> find_archive(const sdk::TaskConfig& task, const std::string& name);

}  // namespace drover::drivers
