// SPDX-License-Identifier: Apache-2.0
// Prepares a bundle for a user namespace. `dir` is the bundle's directory.
#pragma once
#include "base/fd.h"
#include "drivers/bundle/bundle.h"

namespace drover::drivers::oci {

// The runtime is an unprivileged user of the host when it enters the root, and cannot pass through the
// driver's state directory. This directory below /run is open to that user alone.
std::string userns_run_dir(const std::string& dir);
// Mounts the root there, and points the bundle to it.
Status expose_root(const std::string& dir, const IdMap& ids, Bundle& bundle);
// Once the container has its own mounts. Idempotent.
void unmount_exposed_root(const std::string& dir);
Status remove_userns_run_dir(const std::string& dir);

// Shows the host's files to a user namespace with unchanged IDs, through ID-mapped mounts.
class IdMapper {
 public:
    // Whether the kernel has user namespaces, and takes such mounts as overlay layers.
    static bool is_supported();
    // The mounts go into a tmpfs at `mounts_dir`. Clean up with sdk::unmount_memory_dir().
    static Result<IdMapper> create(const IdMap& ids, const std::string& mounts_dir);

    // Returns the path of the new mount. Unimplemented means that the file system does not support it.
    Result<std::string> map(const std::string& source, bool read_only = false);

 private:
    IdMapper(UniqueFd user_namespace, Directory mounts)
        : namespace_(std::move(user_namespace)), mounts_(std::move(mounts)) {}

    UniqueFd namespace_;
    Directory mounts_;
    int count_ = 0;
};

}  // namespace drover::drivers::oci
