// SPDX-License-Identifier: Apache-2.0
// A read-only root holds only mount points and symlinks, so tasks with the same layout can use one directory.
// Each of their bundles has a hard link to the root's `layout` file, whose link count thus says, also after a
// crash, whether the root is in use. Removing one that is would detach the containers' mounts. Thread-safe.
#pragma once
#include <functional>
#include <string>

#include "base/result.h"

namespace drover::drivers::oci {

class SharedRoots {
 public:
    using Build = std::function<Status(const std::string& root)>;

    // `dir` must be on the file system of the bundles.
    explicit SharedRoots(std::string dir) : dir_(std::move(dir)) {}

    // Returns the root that `layout` describes, which stays until the bundle is removed. Builds it if needed.
    Result<std::string> acquire(const std::string& layout, const std::string& bundle_dir,
                                const Build& build) const;
    void remove_unused() const;

 private:
    const std::string dir_;
};

}  // namespace drover::drivers::oci
