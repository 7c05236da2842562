// SPDX-License-Identifier: Apache-2.0
// Safe access to files below an allocation, where tasks can replace any name with a link at any time.
#pragma once
#include <string>
#include <vector>

#include "base/directory.h"
#include "drover/types.h"

namespace drover::drivers {

// Looks up a path that real_path() returned. PermissionDenied if a component has become a link since, so
// whatever the caller checked about the path holds for the result.
Result<Directory::Entry> find_resolved(const std::string& path);

// Verifies that the directories which every container mounts are real directories, where they exist.
Status check_task_dirs(const sdk::TaskConfig& task);

// PermissionDenied if the resolved path is in a task's private/ directory, where plugins built with an
// older SDK keep their runtime files. `field` names the job's option in the error.
Status check_not_private(const sdk::TaskConfig& task, const std::string& path, std::string_view field);

// Hands files to a program that opens them by path later (runc, dockerd, qemu). Each file is bind-mounted
// from its descriptor into a tmpfs in the driver's state directory, so no task can redirect the path.
//
// The tmpfs covers links to the original paths. Those serve where the plugin may not mount, for a daemon that
// does not see the plugin's mounts, and after sdk::unmount_memory_dir(). Clean up with
// sdk::remove_memory_dir().
class PinnedFiles {
 public:
    explicit PinnedFiles(std::string dir) : dir_(std::move(dir)) {}

    // Returns the path that the file has after mount().
    Result<std::string> add(Directory::Entry file);
    // Replaces whatever an interrupted start left in the directory.
    Status mount() const;

 private:
    std::string dir_;
    std::vector<Directory::Entry> files_;
};

}  // namespace drover::drivers
