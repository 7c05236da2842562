// SPDX-License-Identifier: Apache-2.0
// Puts what was fetched into the directory of an allocation. Tasks write there and may try anything with
// symlinks; what was fetched may, too. So everything is reached by descriptors, and nothing leads out.
// Blocks.
#pragma once
#include <optional>
#include <string>

#include "agent/allocdir/alloc_dir.h"
#include "agent/allocdir/task_files.h"
#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

struct Placement {
    std::string alloc_dir;  // <alloc_dir>/<alloc id>
    std::string path;       // in it: "web/local/app"
    std::optional<Owner>
        owner;  // of all that is made there, and of the last directory; none: the agent's user
};

// Moves the files, directories and links of `from` to the place. Existing files of the same name are
// replaced, others stay. A link may point anywhere, and is not followed. Nothing is moved if `from` holds
// another type of file, is nested too deeply, or would reach a task's private/ directory.
Status place_directory(const Directory& from, const Placement& to);
// The place is to be the regular file at `path` itself.
Status place_file(const Directory& from, const std::string& path, const Placement& to);

}  // namespace drover::agent
