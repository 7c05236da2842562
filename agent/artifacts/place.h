// SPDX-License-Identifier: Apache-2.0
// Moves staged artifacts into an allocation directory. Both the tasks and the artifact may plant symlinks, so
// all access goes through directory descriptors and cannot escape. Blocks until the files are synced to disk.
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
    std::string path;       // relative to alloc_dir: "web/local/app"
    // The owner to set on the new files and on the destination directory. If unset, the agent's user owns
    // them.
    std::optional<Owner> owner;
};

// Moves the files, directories and links in `from` to the destination, replacing files of the same name.
// Links may point anywhere and are not followed. Nothing is moved if `from` holds another type of file, is
// nested too deeply, or would reach a task's private/ directory.
Status place_directory(const Directory& from, const Placement& to);
// Moves the regular file at `path`. The destination includes the new file name.
Status place_file(const Directory& from, const std::string& path, const Placement& to);

}  // namespace drover::agent
