// SPDX-License-Identifier: Apache-2.0
// Converts a parsed request to a Request, and serializes response headers.
#pragma once
#include <string>

#include "api/server/request.h"
#include "http/message_parser.h"

namespace drover::api {

// Converts a parsed HTTP message to a Request. The path segments and query parameters are left for
// parse_target() to fill in.
Request to_request(drover::http::ParsedMessage message);

// How a client knows where the body ends.
enum class Body { Sized, Chunked, UntilClose };
struct Framing {
    Body body = Body::Sized;
    bool http10 = false;
    bool keep_alive = false;
    bool head_only = false;  // the request's method was HEAD
};
std::string head_of(const Response& response, const Framing& framing);

}  // namespace drover::api
