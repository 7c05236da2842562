// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of go-discover strings, AWS profiles and API responses.
#include "cloud/aws_profile.h"
#include "cloud/discover.h"
#include "cloud/limits.h"
#include "cloud/session.h"
#include "http/service_error.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::cloud;
    const std::string text(reinterpret_cast<const char*>(data), size);
    for (const char* provider : {"aws", "azure", "gce"}) {
        const std::string query = fmt::format("provider={} {}", provider, text.substr(0, kQueryBytesMax));
        static_cast<void>(parse_discover_query(query));
        redact_discover_query(query);
    }
    AwsProfile profile;
    parse_aws_section(text.substr(0, kCredentialsBytesMax), "a", profile);
    static_cast<void>(parse_json(text));
    static_cast<void>(parse_xml(text, ""));
    static_cast<void>(drover::http::service_error({}, {.status = 400, .body = text}));
    return 0;
}
