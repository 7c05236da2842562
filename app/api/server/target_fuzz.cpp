// SPDX-License-Identifier: Apache-2.0
// Request targets and bodies as they come from the network: parsing, routing, indenting.
#include "api/server/host_check.h"
#include "api/server/limits.h"
#include "api/server/message.h"
#include "api/server/page_token.h"
#include "api/server/router.h"

static void read_request(std::string_view text) {
    using namespace drover::api;
    drover::http::MessageParser<true> parser(kHeaderBytesMax);
    boost::system::error_code error;
    while (!text.empty() && !error && !parser.is_done())
        text.remove_prefix(parser.put(boost::asio::const_buffer(text.data(), text.size()), error));
    if (error || !parser.is_done()) return;
    Request request = to_request(std::move(parser.message));
    if (parse_target(request.target, request))
        static_cast<void>(find_route(request.method, request.segments));
    static_cast<void>(token_of(request));
    static_cast<void>(request.same_origin());
    static_cast<void>(request.wants_websocket());
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    std::string_view text(reinterpret_cast<const char*>(data), size);
    read_request(text);
    drover::api::Request request;
    if (drover::api::parse_target(text, request))
        static_cast<void>(drover::api::find_route("GET", request.segments));
    // Only responses are indented, and their depth is limited.
    static_cast<void>(drover::api::indent_json(text.substr(0, 4096), 4));
    static_cast<void>(drover::api::decode_page_token(text));
    DROVER_ASSERT(drover::api::decode_page_token(drover::api::encode_page_token(text)) == text);
    request.headers = {{"origin", "null"}, {"host", std::string(text)}};
    static_cast<void>(drover::api::check_browser_host(request, {}));
    return 0;
}
