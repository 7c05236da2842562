// SPDX-License-Identifier: Apache-2.0
// Creates a container's volumes: plain directories that begin as a copy of the image's files at the mount's
// target. All calls block.
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/directory.h"

namespace drover::drivers::oci {

// Limits what one task's volumes copy from its image. Volumes can overlap, so a small image could otherwise
// fill the disk.
class CopyBudget {
 public:
    explicit CopyBudget(std::vector<std::string> layers) : layers_(std::move(layers)) {}
    // Accounts for `bytes` that are about to be written to the file system of `path`.
    Status spend(uint64_t bytes, const std::string& path);

 private:
    std::vector<std::string> layers_;
    uint64_t spent_ = 0;
    uint64_t image_bytes_ = 0;  // measured only for a large copy
};

struct VolumeStore {
    std::string named_dir;  // holds NAMESPACE/NAME
    std::function<bool()> cancelled;
    CopyBudget* budget;

    // Creates the directory `name` in `dir`, and returns its path. `content` is the image's directory, if
    // any, which must not change during the call.
    Result<std::string> create_anonymous(const std::string& dir, const std::string& name,
                                         const std::optional<Directory>& content) const;

    // Returns the path of a named volume, which is created if it is missing and filled if it is empty. Calls
    // for one namespace exclude each other. After a crash, the next call repeats or completes the copy.
    Result<std::string> open_named(const std::string& job_namespace, const std::string& name,
                                   const std::optional<Directory>& content) const;
};

}  // namespace drover::drivers::oci
