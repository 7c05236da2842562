// SPDX-License-Identifier: Apache-2.0
#include "api/routes/proxy.h"

#include "api/routes/peer_request.h"
#include "api/server/context.h"
#include "base/uuid.h"
#include "ports/node_port.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/tunnel.pb.h"

namespace drover::api {
namespace {

cluster::TunnelOpenRequest tunnel_request(const cluster::JudgeRequest& judge) {
    cluster::TunnelOpenRequest open;
    open.mutable_query()->set_region(judge.query().region());
    open.mutable_query()->set_namespace_(judge.query().namespace_());
    open.mutable_query()->set_auth_token(judge.query().auth_token());
    open.set_right(judge.right());
    open.set_alloc_id(judge.alloc_id());
    open.set_node_id(judge.node_id());
    open.set_task(judge.task());
    return open;
}

// Dials the node, and falls back to a reverse tunnel. The order is reversed after a slow failure to dial.
void send_to_node(const ExchangePtr& exchange, const std::string& node_id, const PeerAgent& peer,
                  const cluster::TunnelOpenRequest& open) {
    auto& slow_dials = exchange->services.slow_dials;
    std::optional<Status> tunnelled;
    if (slow_dials.contains(node_id, mono_now())) {
        tunnelled = send_by_tunnel(exchange, peer, open);
        if (*tunnelled) return;
        slow_dials.erase(node_id);
    }
    const int64_t started = mono_now();
    const Status dialled = send_by_dialling(exchange, peer);
    if (dialled) return;
    const int64_t duration = mono_now() - started;
    if (!exchange->services.options.tunnels)
        return fail_unreachable(*exchange, peer, dialled.error().message());
    if (!tunnelled) {
        slow_dials.record(node_id, duration, mono_now());  // at once, since a stream can last for hours
        tunnelled = send_by_tunnel(exchange, peer, open);
        if (*tunnelled) return;
        slow_dials.erase(node_id);
    }
    fail_unreachable(*exchange, peer,
                     fmt::format("{}; a tunnel through the servers failed too: {}", dialled.error().message(),
                                 tunnelled->error().message()));
}

void fail_wrong_node(Exchange& exchange, const std::string& node_id) {
    exchange.fail(404, exchange.args.empty()
                           ? fmt::format("node \"{}\" is not this agent's node", node_id)
                           : fmt::format("unknown allocation ID \"{}\"", exchange.args.back()));
}

// `what` is asked for: "node" or "alloc".
void forward(const ExchangePtr& exchange, cluster::JudgeRequest request, std::string_view what) {
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_right(std::string(exchange->right));
    auto located = [what, open = tunnel_request(request)](const ExchangePtr& on,
                                                          const cluster::JudgeResponse& found) {
        const auto& node_id = found.node_id();
        if (node_id.empty()) return on->fail(404, fmt::format("{} not found", what));
        const auto* own = on->services.options.node;
        if (own && own->node_id() == node_id) return fail_wrong_node(*on, node_id);
        const PeerAgent peer{found.http_address(), found.http_tls(), "node " + short_id(node_id)};
        // The node's address has led another agent here, as loopback or an address behind NAT can. A tunnel
        // always reaches the node itself, so this cannot loop.
        if (!on->request.header(kForwarded).empty())
            return on->run_stream([on, node_id, peer, open] {
                if (!send_by_tunnel(on, peer, open)) fail_wrong_node(*on, node_id);
            });
        if (peer.address.empty()) return on->fail(404, fmt::format("No path to node \"{}\"", node_id));
        on->run_stream([on, node_id, peer, open] { send_to_node(on, node_id, peer, open); });
    };
    ask<cluster::JudgeResponse>(exchange, "Access.Judge", std::move(request), std::move(located));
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
            on->run_stream(
                [on, peer = PeerAgent{found.http_address(), found.http_tls(), "server " + found.name()}] {
                    if (const auto sent = send_by_dialling(on, peer); !sent)
                        fail_unreachable(*on, peer, sent.error().message());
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
