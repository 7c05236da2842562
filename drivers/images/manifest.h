// SPDX-License-Identifier: Apache-2.0
// Parses image manifests and configurations, in the OCI and Docker formats. Does no I/O. Digests are returned
// as 64 hexadecimal digits without "sha256:", and are safe to use as file names.
#pragma once
#include <array>
#include <optional>

#include "drivers/images/image.h"

namespace drover::drivers::images {

constexpr std::array<const char*, 4> kManifestTypes = {
    "application/vnd.oci.image.index.v1+json", "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json"};

struct Blob {
    std::string digest;
    uint64_t size = 0;
    bool external = false;  // the manifest has URLs for it, so the registry need not have it
};

struct Manifest {
    Blob config;
    std::vector<Blob> layers;  // compressed, lowest first
};

struct Configuration {
    ImageConfig container;
    std::vector<std::string> diff_ids;   // digests of the uncompressed layers
    std::vector<std::string> chain_ids;  // each identifies a layer together with all layers below it
    std::string foreign_platform;        // such as "linux/s390x"; empty if it is the node's
};

std::string sha256_hex(std::string_view bytes);
Result<std::string> parse_digest(std::string_view text);
Status verify_digest(const std::string& found, const std::string& expected);
std::string node_platform();  // such as "linux/amd64"

// Returns the digests of the entries that may hold an image for this node, best first, or nullopt if the text
// is not an index.
std::optional<std::vector<std::string>> parse_index(std::string_view text);
Result<Manifest> parse_manifest(std::string_view text);
// Also fails if the image is for another operating system.
Result<Configuration> parse_configuration(std::string_view text);

}  // namespace drover::drivers::images
