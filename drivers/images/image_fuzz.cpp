// SPDX-License-Identifier: Apache-2.0
// Fuzzes what a registry controls: challenges, indexes, manifests, configurations, entry names and error
// messages. Nothing that is accepted may name a file outside its directory.
#include "drivers/images/challenge.h"
#include "drivers/images/layer.h"
#include "drivers/images/limits.h"
#include "drivers/images/manifest.h"
#include "drivers/images/signature_policy.h"
#include "drivers/images/skopeo.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::drivers::images;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    if (auto manifest = parse_manifest(text)) {
        manifest->layers.push_back(manifest->config);
        for (const Blob& blob : manifest->layers) DROVER_ASSERT(blob.digest.find_first_of("./") == text.npos);
    }
    for (const std::string& digest : parse_index(text).value_or(std::vector<std::string>()))
        DROVER_ASSERT(digest.find_first_of("./") == text.npos);
    DROVER_ASSERT(parse_challenges(text).size() <= size);
    static_cast<void>(policy_accepts_anything(text, {"a.example", "a.example/app", "1", ""}));
    if (const auto configuration = parse_configuration(text))
        DROVER_ASSERT(configuration->chain_ids.size() <= kLayersMax);
    if (const auto entry = parse_layer_path(text)) {
        const std::string path = entry->path + "/";
        DROVER_ASSERT(path.starts_with("./") && path.find("/../") == path.npos);
    }
    DROVER_ASSERT(explain_skopeo_error(text, "redis").message().size() < 8192);
    return 0;
}
