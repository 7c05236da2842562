// SPDX-License-Identifier: Apache-2.0
// Mounts inside the directories of allocations. Tasks write there and may try anything with symlinks, so a
// mount point is found and made component by component beneath a directory; none is ever followed. A mount
// survives the agent, and is found again by the kernel's table, not by a record of ours. Blocking; needs
// root.
#pragma once
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

enum class Access { ReadOnly, ReadWrite };

// Shows `source` (with what is mounted below it) at `inside` of the directory `root`, without setuid bits and device
// nodes; nothing that is mounted or unmounted there later reaches the host. Missing directories, and for a file the
// file, are made. What is a mount point already is left as it is. It is there with its options or not at all, also
// after a crash. NotFound when there is no source; PermissionDenied when a symlink is in the way.
Status bind_mount(const std::string& source, const std::string& root, const std::string& inside, Access access);
// For a source below an allocation.
Status bind_mount(const Directory::Entry& source, const std::string& root, const std::string& inside,
                  Access access);

// Puts a file system in memory over the directory `inside` of `root`, with its mode and owner: at most
// `size_mb` of it, never swapped where the kernel can help it, and nothing in it can be run. What is a mount
// point already, or is not empty, is left as it is.
Status mount_memory(const std::string& root, const std::string& inside, int64_t size_mb);
// Takes it away again, with all that is in it. Nothing when there is none. Each costs the kernel something at
// the end of every cgroup, so none stays longer than it is needed.
Status unmount_memory(const std::string& root, const std::string& inside);
// Whether it was refused because this process may not mount at all, as in a container.
bool may_not_mount(const Error& error);

// The mount points at or below `path`, the oldest first. Empty when the path does not exist.
Result<std::vector<std::string>> mounts_below(const std::string& path);

// Unmounts all of them, whatever still uses them. Again is fine.
Status unmount_below(const std::string& path);

}  // namespace drover::agent
