// SPDX-License-Identifier: Apache-2.0
#include "api/client/transport.h"

#include "api/client/request_failure.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::api {
namespace {

constexpr std::string_view kUnixScheme = "unix://";

std::string base_url(const std::string& address) {
    if (address.starts_with(kUnixScheme)) return "http://127.0.0.1";
    const auto url = http::parse_url(address);
    return url ? url->origin() : address;
}

// "PUT" -> "Put", as Go's net/url names a method in its errors.
std::string go_method(std::string_view method) {
    auto text = to_lower(method);
    if (!text.empty()) text[0] = static_cast<char>(text[0] - 'a' + 'A');
    return text;
}

}  // namespace

Error request_error(Error error, const std::string& address, const Client::RawRequest& request) {
    const auto what = fmt::format("{} \"{}{}\"", go_method(request.method), address, request.target);
    return no_response_error(std::move(error).context(what), address);
}

AgentTransport::AgentTransport(const ClientOptions& options)
    : options_(options),
      client_({.unix_socket =
                   options.address.starts_with(kUnixScheme) ? options.address.substr(kUnixScheme.size()) : "",
               .tls = options.tls,
               .proxy = options.proxy,
               .connect_ns = options.connect_timeout_ms * kMillisecond}) {}

Result<HttpReply> AgentTransport::send(const std::string& address, const Client::RawRequest& request,
                                       const Delivery& delivery) const {
    auto headers = request.headers;
    headers.insert(delivery.headers.begin(), delivery.headers.end());
    if (!options_.token.empty()) headers.try_emplace("x-nomad-token", options_.token);
    if (!options_.http_auth.empty())
        headers.try_emplace("authorization", "Basic " + base64_encode(options_.http_auth));
    http::Request sent;
    sent.method = request.method;
    sent.url = base_url(address) + (request.target.starts_with('/') ? "" : "/") + request.target;
    sent.headers = {headers.begin(), headers.end()};
    sent.body = request.body;
    sent.body_path = request.body_path;
    sent.canceller = delivery.canceller;
    auto reply = exchange(std::move(sent), delivery);
    if (reply) return reply;
    return request_error(std::move(reply).error(), address, request);
}

Result<HttpReply> AgentTransport::exchange(http::Request request, const Delivery& delivery) const {
    DROVER_TRY(const auto response, client_.begin(std::move(request), delivery.deadline));
    HttpReply reply;
    reply.status = response->status();
    for (const auto& [name, value] : response->headers()) reply.headers[to_lower(name)] = value;
    const bool streaming = delivery.on_head && delivery.on_head(reply);
    for (;;) {
        if (delivery.on_progress) delivery.on_progress();
        const int64_t deadline = mono_now() + options_.read_timeout_ms * kMillisecond;
        DROVER_TRY(const std::string piece, response->read(std::min(deadline, delivery.body_deadline)));
        // The agent's own errors are plain text, and only its 404 can be empty.
        if (piece.empty() && reply.status >= 400 && reply.status != 404 &&
            (reply.body.empty() || reply.body.starts_with('<')))
            if (const auto proxy = response->with_body("").proxy; !proxy.empty())
                reply.body =
                    fmt::format("from the proxy {}; to bypass it, add the agent's host to no_proxy", proxy);
        if (piece.empty() || (streaming && !delivery.on_data(piece))) return reply;
        if (streaming) continue;
        if (reply.body.size() + piece.size() > options_.body_bytes_max)
            return make_error(Code::ResourceExhausted, "the response has more than {} bytes",
                              options_.body_bytes_max);
        reply.body += piece;
    }
}

Result<http::Connection> AgentTransport::dial(const std::string& address) const {
    auto connection = client_.dial(base_url(address));
    if (connection) return connection;
    return no_response_error(std::move(connection).error(), address);
}

}  // namespace drover::api
