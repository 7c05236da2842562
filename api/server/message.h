// SPDX-License-Identifier: Apache-2.0
// Between the bytes of a connection and plain values (request.h): what Beast has read becomes a Request, and
// a Response the head that is sent. For the session alone.
#pragma once
#include <string>

#include <boost/beast/http/message.hpp>

#include "api/server/request.h"
#include "api/server/request_body.h"

namespace drover::api {

using Message = boost::beast::http::request<RequestBody>;

// Without what parse_target() finds out.
Request to_request(Message message);

// How a client knows where the body ends.
enum class Body { Here, Chunked, UntilClose };
struct Framing {
    Body body = Body::Here;
    bool http10 = false;
    bool keep_alive = false;
    bool head_only = false;  // it asked by HEAD
};
std::string head_of(const Response& response, const Framing& framing);

}  // namespace drover::api
