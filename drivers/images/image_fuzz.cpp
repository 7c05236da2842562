// SPDX-License-Identifier: Apache-2.0
// Fuzzes what a registry controls: manifests, configurations, entry names and error messages. Nothing that
// is accepted may name a file outside its directory.
#include "drivers/images/layer.h"
#include "drivers/images/limits.h"
#include "drivers/images/manifest.h"
#include "drivers/images/skopeo.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::drivers::images;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    if (auto manifest = parse_manifest(text)) {
        manifest->blobs.push_back(manifest->config);
        for (const std::string& blob : manifest->blobs) DROVER_ASSERT(blob.find_first_of("./") == blob.npos);
    }
    if (const auto configuration = parse_configuration(text))
        DROVER_ASSERT(configuration->chain_ids.size() <= kLayersMax);
    if (const auto entry = parse_layer_path(text)) {
        const std::string path = entry->path + "/";
        DROVER_ASSERT(path.starts_with("./") && path.find("/../") == path.npos);
    }
    DROVER_ASSERT(explain_skopeo_error(text, "redis").message().size() < 8192);
    return 0;
}
