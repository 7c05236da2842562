// SPDX-License-Identifier: Apache-2.0
// Parses image manifests and configurations, in the OCI and Docker formats. Does no I/O. Digests are returned
// as 64 hexadecimal digits without "sha256:", and are safe to use as file names.
#pragma once
#include "drivers/images/image.h"

namespace drover::drivers::images {

struct Manifest {
    std::string config;
    std::vector<std::string> blobs;  // the compressed layers, lowest first
};

struct Configuration {
    ImageConfig container;
    std::vector<std::string> diff_ids;   // digests of the uncompressed layers
    std::vector<std::string> chain_ids;  // each identifies a layer together with all layers below it
};

std::string sha256_hex(std::string_view bytes);
Result<std::string> parse_digest(std::string_view text);
Result<Manifest> parse_manifest(std::string_view text);
// Also fails if the image is for another platform.
Result<Configuration> parse_configuration(std::string_view text);

}  // namespace drover::drivers::images
