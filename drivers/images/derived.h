// SPDX-License-Identifier: Apache-2.0
// Files that drivers build from an image, such as a disk image, and that are deleted with it.
#pragma once
#include <functional>
#include <string>

#include "drivers/images/retention.h"

namespace drover::drivers::images {

struct Derivation {
    std::string image_id;  // "sha256:..."
    std::string kind;
    std::function<Status(const std::string& path)> build;
    std::function<Status()> check_wanted;  // polled while another caller builds the file
};

// See sdk::ImageStore::derived_file().
Result<std::string> derive_file(const Catalog& catalog, const Retention& own, const Derivation& wanted);

}  // namespace drover::drivers::images
