// SPDX-License-Identifier: Apache-2.0
// Converts Beast's parsed request to a Request, and serializes response headers.
#pragma once
#include <string>

#include <boost/beast/http/message.hpp>

#include "api/server/request.h"
#include "api/server/request_body.h"

namespace drover::api {

using Message = boost::beast::http::request<RequestBody>;

// Converts a parsed HTTP message to a Request. The path segments and query parameters are left for
// parse_target() to fill in.
Request to_request(Message message);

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
