// SPDX-License-Identifier: Apache-2.0
#include "api/server/message.h"

#include <boost/beast/http/status.hpp>

#include "base/strings.h"

namespace drover::api {
namespace {

namespace http = boost::beast::http;

constexpr size_t kUsualHeadBytes = 512;

std::string_view view(boost::beast::string_view text) {
    return {text.data(), text.size()};
}

void add_header(std::string& out, std::string_view name, std::string_view value) {
    out += name;
    out += ": ";
    out += value;
    out += "\r\n";
}

}  // namespace

Request to_request(drover::http::ParsedMessage message) {
    Request request;
    request.method = message.method == "POST" ? "PUT" : message.method;
    request.target = std::move(message.target);
    request.http10 = message.version < 11;
    for (const auto& [name, value] : message.headers) {
        auto& joined = request.headers[to_lower(name)];
        if (!joined.empty()) joined += ", ";
        joined += value;
    }
    request.body = std::move(message.body);
    return request;
}

std::string head_of(const Response& response, const Framing& framing) {
    std::string out;
    out.reserve(kUsualHeadBytes);
    fmt::format_to(std::back_inserter(out), "HTTP/1.1 {} {}\r\n", response.status,
                   view(http::obsolete_reason(http::int_to_status(static_cast<unsigned>(response.status)))));
    if (!response.content_type.empty()) add_header(out, "Content-Type", response.content_type);
    for (const auto& [name, value] : response.headers) {
        const bool clean = name.find_first_of("\r\n: ") == std::string::npos &&
                           value.find_first_of("\r\n") == std::string::npos;
        if (clean) add_header(out, name, value);
    }
    if (framing.body == Body::Chunked) add_header(out, "Transfer-Encoding", "chunked");
    if (framing.body == Body::Sized && (!framing.head_only || !response.body.empty()))
        add_header(out, "Content-Length", std::to_string(response.body.size()));
    if (!framing.keep_alive)
        add_header(out, "Connection", "close");
    else if (framing.http10)
        add_header(out, "Connection", "keep-alive");
    return out += "\r\n";
}

}  // namespace drover::api
