// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of artifact sources, checksum files and S3 listings.
#include "agent/artifacts/checksum.h"
#include "agent/artifacts/s3.h"
#include "agent/artifacts/source.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::agent;
    const std::string text(reinterpret_cast<const char*>(data), size);
    if (const auto source = parse_source(text, {{"filename", "a"}});
        source && source->kind == Source::Kind::S3)
        if (const auto place = parse_s3(*source, {})) s3_get(*place, place->key, 0);
    parse_s3_page(text).has_value();
    find_checksum(text, "a").has_value();
    return 0;
}
