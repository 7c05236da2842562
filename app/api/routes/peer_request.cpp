// SPDX-License-Identifier: Apache-2.0
#include "api/routes/peer_request.h"

#include "api/client/client.h"
#include "api/client/request_failure.h"
#include "api/exec/tunnel.h"
#include "api/server/message.h"
#include "api/server/services.h"
#include "api/tunnel/reverse_tunnels.h"
#include "base/clock.h"
#include "http/tls_connect.h"

namespace drover::api {
namespace {

constexpr int64_t kTunnelHandshakeNs = 10 * kSecond;

// Returns the ID under which both agents' audit logs record the request.
std::string forwarded_id(const Exchange& exchange) {
    return exchange.audit ? exchange.audit->id() : "1";
}

std::string unreachable_text(const PeerAgent& peer, std::string_view why) {
    return fmt::format("cannot reach the agent of {}: {}", peer.owner, why);
}

Result<drover::http::TlsOptions> peer_tls_options(const Exchange& exchange, const PeerAgent& peer) {
    if (!peer.tls) return drover::http::TlsOptions();
    const auto& options_for = exchange.services.options.agents_tls;
    if (options_for) return options_for(exchange.request.param_or("region", ""));
    return make_error(Code::FailedPrecondition,
                      "the agent at {} uses TLS, but this agent has no certificate: configure its tls block",
                      peer.address);
}

// Returns the request as the peer receives it. The peer closes the connection after its response, unless it
// becomes a WebSocket.
std::string serialize_for_peer(const Exchange& exchange, const PeerAgent& peer) {
    const auto& request = exchange.request;
    const bool upgrade = request.wants_websocket();
    auto text = fmt::format("{} {} HTTP/1.{}\r\nHost: {}\r\n{}: {}\r\n", request.method, request.target,
                            request.http10 ? 0 : 1, peer.address, kForwarded, forwarded_id(exchange));
    const auto is_dropped = [&](std::string_view name) {
        for (const std::string_view own : {"host", "origin", "content-length", "transfer-encoding", "expect"})
            if (name == own) return true;
        return name == kForwarded || (!upgrade && (name == "connection" || name == "upgrade"));
    };
    for (const auto& [name, value] : request.headers)
        if (!is_dropped(name)) text += fmt::format("{}: {}\r\n", name, value);
    if (!upgrade) text += "connection: close\r\n";
    if (request.method == "GET") return text + "\r\n";
    return fmt::format("{}content-length: {}\r\n\r\n{}", text, request.body.size(), request.body);
}

// Returns the HTTP response for a tunnel that closes before the node has responded.
std::string closed_tunnel_reply(const Exchange& exchange, const PeerAgent& peer) {
    Response response{.status = 500, .content_type = "text/plain; charset=utf-8"};
    response.body = unreachable_text(
        peer, "its tunnel closed before it responded, because the node stopped or the leader changed");
    if (exchange.request.method != "GET") response.body += fmt::format("\n{}", kUnknownOutcome);
    return head_of(response, {Body::Sized, false, false, false}) + response.body;
}

Status send_and_wait(Exchange& exchange, const PeerAgent& peer, Client& client) {
    Client::RawRequest request{exchange.request.method, exchange.request.target, {}, exchange.request.body};
    request.headers[std::string(kForwarded)] = forwarded_id(exchange);
    for (const std::string_view name : {"x-nomad-token", "authorization", "content-type"})
        if (auto value = exchange.request.header(name); !value.empty())
            request.headers[std::string(name)] = std::move(value);
    auto reply = client.raw(request);
    if (!reply) {
        const auto* unanswered = reply.error().detail<NoResponse>();
        if (unanswered && !may_have_arrived(unanswered->failure.cause)) return std::move(reply).error();
        fail_unreachable(exchange, peer, reply.error().message());
    } else if (reply->status != 200) {
        exchange.fail(reply->status, reply->body, reason_headers(reply->reason()));
    } else if (reply->body.empty()) {
        exchange.reply_empty();
    } else {
        exchange.reply({.content_type = reply->headers["content-type"], .body = std::move(reply->body)});
    }
    return {};
}

Result<Client> client_for_peer(const Exchange& exchange, const PeerAgent& peer) {
    ClientOptions options;
    options.address = (peer.tls ? "https://" : "http://") + peer.address;
    DROVER_TRY(options.tls, peer_tls_options(exchange, peer));
    options.connect_timeout_ms = peer.tls ? 5'000 : 3'000;  // a TLS handshake needs more round trips
    options.read_timeout_ms = 90'000;                       // restarting a plugin may take 75 s
    return Client::create(std::move(options));
}

}  // namespace

void fail_unreachable(Exchange& exchange, const PeerAgent& peer, std::string_view why) {
    exchange.fail(500, unreachable_text(peer, why));
}

// The response to a GET is copied unread and without a thread, so it can be a WebSocket or a silent stream.
Status send_by_dialling(const ExchangePtr& exchange, const PeerAgent& peer) {
    auto client = client_for_peer(*exchange, peer);
    if (!client) {
        exchange->fail(500, client.error());
        return {};
    }
    if (exchange->request.method != "GET") return send_and_wait(*exchange, peer, *client);
    DROVER_TRY(auto connection, client->dial());
    exchange->upgrade(make_tunnel(exchange, std::move(connection), serialize_for_peer(*exchange, peer)));
    return {};
}

Status send_by_tunnel(const ExchangePtr& exchange, const PeerAgent& peer,
                      const cluster::TunnelOpenRequest& open) {
    auto* tunnels = exchange->services.options.tunnels;
    if (tunnels == nullptr) return Error(Code::Unimplemented, "this agent opens no tunnels");
    // After the upgrade, the body no longer counts towards the agent's memory for requests.
    if (exchange->request.body.size() > kTunnelBodyBytesMax)
        return make_error(Code::InvalidArgument, "the request's body has {} bytes, expected at most {}",
                          exchange->request.body.size(), kTunnelBodyBytesMax);
    DROVER_TRY(const auto tls, peer_tls_options(*exchange, peer));
    DROVER_TRY(auto fd, tunnels->open(open));
    drover::http::Socket socket(std::move(fd), nullptr);
    DROVER_TRY(auto connection,
               peer.tls ? connect_tls(std::move(socket), tls, peer.address, mono_now() + kTunnelHandshakeNs)
                        : Result<drover::http::Connection>(drover::http::Connection(std::move(socket))));
    exchange->upgrade(make_tunnel(exchange, std::move(connection), serialize_for_peer(*exchange, peer),
                                  closed_tunnel_reply(*exchange, peer)));
    return {};
}

}  // namespace drover::api
