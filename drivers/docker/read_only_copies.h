// SPDX-License-Identifier: Apache-2.0
// Keeps nosuid, nodev and noexec on a container's read-only bind mounts. Docker's API has no such options,
// and runc drops them when it makes a mount read-only. It leaves a writable mount as it is, so the driver
// makes a read-only copy of the source itself, and asks the daemon for a writable mount of that.
#pragma once
#include <string>
#include <vector>

#include "drivers/container/container_spec.h"

namespace drover::drivers {

struct ReadOnlyCopies {
    ContainerSpec spec;                 // with the copies in place of their sources
    std::vector<std::string> replaced;  // the targets of those mounts
    std::vector<std::string> left;      // the targets of mounts that need a copy, but cannot have one
};

// Mounts a copy in `dir` for each read-only bind mount whose source has such a restriction. A daemon in
// another mount namespace does not see the copies, and refuses the container with an error that names `dir`.
Result<ReadOnlyCopies> mount_read_only_copies(const std::string& dir, ContainerSpec spec);

// Unmounts the copies, if there are any. Empty files and directories take their place, because `docker cp`
// needs the sources of a container's mounts.
Status unmount_read_only_copies(const std::string& dir);

}  // namespace drover::drivers
