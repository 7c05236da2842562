// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of artifact sources, checksum files and bucket listings.
#include "agent/artifacts/bucket.h"
#include "agent/artifacts/checksum.h"
#include "agent/artifacts/source.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::agent;
    const std::string text(reinterpret_cast<const char*>(data), size);
    if (const auto source = parse_source(text, {{"filename", "a"}}))
        for (const auto& bucket : {s3_bucket(*source, {}), gcs_bucket(*source, {})})
            if (bucket) (*bucket)->get((*bucket)->key(), {.key_id = "a"});
    const Source valid{.url = "https://www.googleapis.com/storage/v1/b/k"};
    for (const auto& bucket : {s3_bucket(valid, {}), gcs_bucket(valid, {})})
        (*bucket)->parse_page(text).has_value();
    find_checksum(text, "a").has_value();
    return 0;
}
