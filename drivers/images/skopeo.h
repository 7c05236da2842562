// SPDX-License-Identifier: Apache-2.0
// Copies an image into a directory with skopeo, which enforces the signature policy and reads archives.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/subprocess.h"

namespace drover::drivers::images {

// Returns skopeo's path, or an error that says how to install it.
Result<std::string> find_skopeo();

struct Copy {
    std::string registry;
    std::string name;       // fully qualified
    std::string auth_json;  // the content of an auth file; empty for anonymous access
    int archive_fd = -1;    // a `docker save` archive, to read instead of the registry
    std::string dir;        // becomes an OCI layout; skopeo skips the layers that have a file in blobs/sha256
};

using RunCommand = std::function<Result<CommandOutput>(const std::vector<std::string>& argv, CommandOptions)>;

// Returns the digest of the manifest for this platform.
Result<std::string> copy_image(const Copy& copy, const RunCommand& run);

// Turns skopeo's error output about the image `name` into an error that states the cause and the next step.
Error explain_skopeo_error(std::string_view output, std::string_view name);

}  // namespace drover::drivers::images
