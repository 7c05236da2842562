// SPDX-License-Identifier: Apache-2.0
// Fuzzes the parsers of join tokens, CSRs and pinned certificates, each with the same input.
#include "tls/cluster_ca.h"
#include "tls/join_token.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    static const auto ca = tls::create_cluster_ca();
    const std::string text(reinterpret_cast<const char*>(data), size);
    if (const auto token = tls::parse_join_token(text))
        DROVER_ASSERT(text.find(tls::format_join_token(*token)) != std::string::npos);
    static_cast<void>(ca->sign(text, {"client.global.nomad"}, 0, kHour));
    static_cast<void>(tls::fingerprint(text));
    return 0;
}
