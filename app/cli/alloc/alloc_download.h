// SPDX-License-Identifier: Apache-2.0
// The download direction of `alloc cp`, using the file system API. File names come from a task and are
// untrusted: each must be a single path component, and no symlink below the destination is followed.
#pragma once
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// Returns the last component of a path, or an empty string for "/", "." and "..".
std::string copied_name(std::string_view path);

// Copies a file or directory from an allocation to this machine. Each file gets its final name only once it
// is complete. Skipped entries are reported on stderr.
Status download_from_alloc(Invocation& in, api::Client& client, const std::string& alloc_id,
                           const std::string& source, const std::string& destination);

}  // namespace drover::cli
