// SPDX-License-Identifier: Apache-2.0
// Finds the source that serves an image, and the image's manifest for this node's platform.
#pragma once
#include <functional>
#include <memory>

#include "drivers/images/manifest.h"
#include "drivers/images/registry.h"

namespace drover::drivers::images {

struct Resolved {
    Registries registries;  // the first has served the manifest
    std::string digest;     // of the manifest or index that the name refers to
    // These are empty if `digest` is the known one.
    std::string manifest_digest;
    Manifest manifest;
};

// Tries the sources in order, and all of them again after a transient failure. If `known_digest` is not empty
// and the name still refers to it, no manifest is downloaded.
Result<Resolved> resolve_image(const std::vector<Source>& sources, const FindCredentials& credentials,
                               const std::string& known_digest, Transfer& transfer);

}  // namespace drover::drivers::images
