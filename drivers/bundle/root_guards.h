// SPDX-License-Identifier: Apache-2.0
// Keeps two kinds of host files out of a container's root file system: the agent's own files, and the targets
// of symlinks that a task creates.
#pragma once
#include "drivers/bundle/bundle.h"

namespace drover::drivers::oci {

// Returns the container paths at which the `hidden` host paths would be visible, so that they can be masked.
// Volumes are not searched, because the operator grants them explicitly.
std::vector<std::string> paths_to_mask(const Bundle& bundle, const HostView& host,
                                       const std::vector<std::string>& hidden);

// Protects mounts of files that lie inside the allocation directory, where a task could replace a
// mount's source with a symlink. Each such source is bind-mounted into `dir`, and the bundle uses that path
// instead (see PinnedFiles).
Status pin_task_writable(const HostView& host, const std::string& dir, Bundle& bundle);

}  // namespace drover::drivers::oci
