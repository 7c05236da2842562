// SPDX-License-Identifier: Apache-2.0
// Merges the task directory into a container's root, so that a template or artifact with the destination
// `etc/app.conf` appears at /etc/app.conf, as it does in a chroot.
#pragma once
#include <string>
#include <vector>

#include "drivers/bundle/bundle.h"

namespace drover::drivers::oci {

// Adds the files of `task_dir` to `root`, except the standard directories. A directory that exists on both
// sides is replaced by its entries, and the task's files take precedence. A host directory that is listed in
// `hidden` or closed to other users contributes no entries.
Status add_task_files(const std::string& task_dir, const std::vector<std::string>& hidden, HostView& root);

// Mounts the file `source` read-only at `path`, in place of what `root` has there. If its directory is one of
// the host's, that moves to <directory>.host, and links to its entries take its place.
Status replace_root_file(const std::string& source, const std::string& path,
                         const std::vector<std::string>& hidden, HostView& root);

// Adds a mount point at the normal path `placeholder.destination`, by replacing the host's directories above
// it with their entries. Its source is an empty file or directory. Unlike an overlay, this works in a user
// namespace.
Status add_mount_point(const HostView::Entry& placeholder, const std::vector<std::string>& hidden,
                       HostView& root);

}  // namespace drover::drivers::oci
