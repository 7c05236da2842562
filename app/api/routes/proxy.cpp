// SPDX-License-Identifier: Apache-2.0
#include "api/routes/proxy.h"

#include "api/client/client.h"
#include "api/exec/tunnel.h"
#include "api/server/context.h"
#include "base/uuid.h"
#include "http/connection.h"
#include "ports/node_port.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"

namespace drover::api {
namespace {

// What the trails of both agents have as the request's id.
std::string mark_of(const Exchange& exchange) {
    return exchange.audit ? exchange.audit->id() : "1";
}

// `owner` names the node or server whose agent was called.
void fail_unreachable(Exchange& exchange, const std::string& owner, const Error& error) {
    exchange.fail(500, fmt::format("cannot reach the agent of {}: {}", owner, error.message()));
}

// What the peer answers is passed on as it is: a connection that becomes something else there becomes it here too, and
// a stream may be silent for as long as it likes. No thread waits for a node that does not answer. Only for requests
// without a body.
void tunnel_on(const ExchangePtr& exchange, Client& client, const std::string& address,
               const std::string& owner) {
    auto peer = client.dial();
    if (!peer) return fail_unreachable(*exchange, owner, peer.error());
    const auto& request = exchange->request;
    const bool upgrade = request.wants_websocket();
    auto head = fmt::format("{} {} HTTP/1.{}\r\nHost: {}\r\n{}: {}\r\n", request.method, request.target,
                            request.http10 ? 0 : 1, address, kForwarded, mark_of(*exchange));
    auto stays = [&](std::string_view name) {
        for (std::string_view own : {"host", "origin", "content-length", "transfer-encoding", "expect"})
            if (name == own) return true;
        return name == kForwarded || (!upgrade && (name == "connection" || name == "upgrade"));
    };
    for (const auto& [name, value] : request.headers)
        if (!stays(name)) head += fmt::format("{}: {}\r\n", name, value);
    if (!upgrade) head += "connection: close\r\n";
    exchange->upgrade(make_tunnel(exchange, std::move(*peer), head + "\r\n"));
}

void send_on(const ExchangePtr& exchange, const std::string& address, bool tls, const std::string& owner) {
    ClientOptions options;
    options.address = (tls ? "https://" : "http://") + address;
    if (tls) {
        const auto& how = exchange->services.options.agents_tls;
        if (!how)
            return exchange->fail(
                500,
                fmt::format(
                    "the agent at {} uses TLS, but this agent has no certificate: configure its tls block",
                    address));
        options.tls = how(exchange->request.param_or("region", ""));
    }
    options.connect_timeout_ms = tls ? 5'000 : 3'000;  // a handshake goes to and fro more often
    options.read_timeout_ms = 90'000;  // the restart of a plugin may take 75 s
    auto client = Client::create(std::move(options));
    if (!client) return exchange->fail(500, client.error());
    if (exchange->request.method == "GET") return tunnel_on(exchange, *client, address, owner);
    Client::RawRequest request{
        exchange->request.method, exchange->request.target, {}, exchange->request.body};
    request.headers[std::string(kForwarded)] = mark_of(*exchange);
    for (std::string_view name : {"x-nomad-token", "authorization", "content-type"})
        if (auto value = exchange->request.header(name); !value.empty())
            request.headers[std::string(name)] = value;
    auto reply = client->raw(request);
    if (!reply) return fail_unreachable(*exchange, owner, reply.error());
    if (reply->status != 200)
        return exchange->fail(reply->status, reply->body, reason_headers(reply->reason()));
    if (reply->body.empty()) return exchange->reply_empty();
    Response response;
    response.content_type = reply->headers["content-type"];
    response.body = std::move(reply->body);
    exchange->reply(std::move(response));
}

// `what` is asked for: "node" or "alloc".
void forward(const ExchangePtr& exchange, cluster::JudgeRequest request, std::string_view what) {
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_right(std::string(exchange->right));
    ask<cluster::JudgeResponse>(
        exchange, "Access.Judge", std::move(request), [what](const ExchangePtr& on, auto& found) {
            if (found.node_id().empty()) return on->fail(404, fmt::format("{} not found", what));
            const auto* own = on->services.options.node;
            const bool is_own = own && own->node_id() == found.node_id();
            if (is_own || !on->request.header(kForwarded).empty())
                return on->fail(404,
                                on->args.empty()
                                    ? fmt::format("node \"{}\" is not this agent's node", found.node_id())
                                    : fmt::format("unknown allocation ID \"{}\"", on->args.back()));
            const auto& address = found.http_address();
            if (address.empty()) return on->fail(404, fmt::format("No path to node \"{}\"", found.node_id()));
            on->run_stream(
                [on, address, tls = found.http_tls(), owner = "node " + short_id(found.node_id())] {
                    send_on(on, address, tls, owner);
                });
        });
}

bool is_own_server(const HttpOptions& options, const std::string& member_name) {
    if (!options.server || !options.agent.config) return false;
    const auto config = options.agent.config();
    return member_name == config->name() + "." + config->region();
}

void route_to_server(const ExchangePtr& exchange, const std::string& server_id,
                     void (*local)(const ExchangePtr&)) {
    cluster::FindServerRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_server_id(server_id);
    ask<cluster::FindServerResponse>(
        exchange, "Cluster.FindServer", std::move(request), [local](const ExchangePtr& on, auto& found) {
            if (is_own_server(on->services.options, found.name())) return local(on);
            if (found.http_address().empty() || !on->request.header(kForwarded).empty())
                return on->fail(404, fmt::format("No path to server {:?}: check its advertise.http, or send "
                                                 "the request to it directly",
                                                 found.name()));
            on->run_stream([on, found] {
                send_on(on, found.http_address(), found.http_tls(), "server " + found.name());
            });
        });
}

}  // namespace

void forward_to_node(const ExchangePtr& exchange, const std::string& node_id) {
    cluster::JudgeRequest request;
    request.set_node_id(node_id);
    forward(exchange, std::move(request), "node");
}

void route_to_agent(const ExchangePtr& exchange, void (*local)(const ExchangePtr&)) {
    const auto node_id = exchange->request.param_or("node_id", "");
    const auto server_id = exchange->request.param_or("server_id", "");
    if (!node_id.empty() && !server_id.empty())
        return exchange->fail(400, "specify either node_id or server_id, not both");
    if (!server_id.empty()) return route_to_server(exchange, server_id, local);
    const auto* node = exchange->services.options.node;
    if (node_id.empty() || (node && node->node_id() == node_id)) return local(exchange);
    forward_to_node(exchange, node_id);
}

void forward_to_alloc(const ExchangePtr& exchange, const std::string& alloc_id) {
    if (!is_uuid(alloc_id))
        return exchange->fail(400, fmt::format("alloc id \"{}\" is not a UUID", alloc_id));
    cluster::JudgeRequest request;
    request.set_alloc_id(alloc_id);
    request.set_task(exchange->request.param_or("task", ""));
    forward(exchange, std::move(request), "alloc");
}

}  // namespace drover::api
