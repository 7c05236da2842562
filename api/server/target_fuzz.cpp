// SPDX-License-Identifier: Apache-2.0
// Request targets and bodies as they come from the network: parsing, routing, indenting.
#include "api/server/host_check.h"
#include "api/server/page_token.h"
#include "api/server/router.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    std::string_view text(reinterpret_cast<const char*>(data), size);
    drover::api::Request request;
    if (drover::api::parse_target(text, request))
        static_cast<void>(drover::api::find_route("GET", request.segments));
    static_cast<void>(drover::api::indent_json(text, 4));
    static_cast<void>(drover::api::decode_page_token(text));
    DROVER_ASSERT(drover::api::decode_page_token(drover::api::encode_page_token(text)) == text);
    request.headers = {{"origin", "null"}, {"host", std::string(text)}};
    static_cast<void>(drover::api::check_browser_host(request, {}));
    return 0;
}
