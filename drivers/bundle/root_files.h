// SPDX-License-Identifier: Apache-2.0
// Carries the files that a task creates at the top of its root over to its next instance, as a chroot in the
// task directory would. Each instance gets a new root, so the runtime never mounts on anything that a task
// has made.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::drivers::oci {

class RootFiles {
 public:
    // `dir` is in the driver's state, on the same file system as the bundles.
    explicit RootFiles(std::string dir) : dir_(std::move(dir)) {}

    // Moves the earlier instance's files into the bundle's root, which must have all its mount points. Does
    // nothing when repeated.
    Status restore(const std::string& task_id, const std::string& bundle_dir,
                   const std::string& alloc_dir) const;
    // Moves the files out of the bundle, after the container has ended.
    Status keep(const std::string& task_id, const std::string& bundle_dir) const;
    // Deletes the files of allocations whose directory is gone.
    void collect() const;

 private:
    std::string kept_dir(const std::string& task_id) const;

    std::string dir_;
};

}  // namespace drover::drivers::oci
