// SPDX-License-Identifier: Apache-2.0
// Safe access to files below an allocation, where tasks can replace any name with a link at any time.
#pragma once
#include <string>
#include <vector>

#include "base/directory.h"
#include "drover/types.h"

namespace drover::drivers {

// Looks up a path that real_path() has already resolved. Returns PermissionDenied if a component has since
// become a symlink, so the caller's earlier checks of the path still hold for the result.
Result<Directory::Entry> find_resolved(const std::string& path);

// Checks that none of the task directories that every container mounts has been replaced by a symlink or
// another kind of file. A missing directory is accepted.
Status check_task_dirs(const sdk::TaskConfig& task);

// Returns PermissionDenied if `path`, which must already be resolved, is in a task's private/ directory.
// Plugins built with an older SDK keep their runtime files there. `field` is the job option to name in the
// error.
Status check_not_private(const sdk::TaskConfig& task, const std::string& path, std::string_view field);

// Passes files to a program that opens them by path later (runc, dockerd, qemu). Each file is bind-mounted
// from its descriptor into a tmpfs in the driver's state directory, so no task can redirect the path.
//
// The directory underneath the tmpfs holds symlinks to the original paths, under the same names. They are the
// fallback if the plugin may not mount, if a daemon does not see the plugin's mounts, and after
// sdk::unmount_memory_dir(). Clean up with sdk::remove_memory_dir().
class PinnedFiles {
 public:
    explicit PinnedFiles(std::string dir) : dir_(std::move(dir)) {}

    // Adds a file, and returns the path at which it will be available after mount().
    Result<std::string> add(Directory::Entry file);
    // Mounts the added files, replacing anything that an interrupted task start left in the directory.
    Status mount() const;

 private:
    std::string dir_;
    std::vector<Directory::Entry> files_;
};

}  // namespace drover::drivers
