// SPDX-License-Identifier: Apache-2.0
// The Tunnels service: authorizes the two ends of a reverse tunnel, and passes their calls to the relay.
#include "model/status.h"
#include "proto/cluster/access.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/tunnel_supervisor.h"

namespace drover::server {
namespace {

// Returns the request that checks the caller's capability and finds the node. The caller chooses the
// capability, so one for a namespace must lead only to the nodes of that namespace's allocations.
Result<cluster::JudgeRequest> tunnel_authorization(const cluster::TunnelOpenRequest& request) {
    const auto required = acl::RequiredCapability::parse(request.right());
    if (!required || required->open) return permission_denied();
    cluster::JudgeRequest judge;
    judge.mutable_query()->set_namespace_(request.query().namespace_());
    judge.mutable_query()->set_auth_token(request.query().auth_token());
    judge.set_right(request.right());
    judge.set_alloc_id(request.alloc_id());
    judge.set_task(request.task());
    const bool needs_management = required->any_of == 0;
    if (needs_management || required->scope == acl::Scope::Node || required->scope == acl::Scope::Agent ||
        required->scope == acl::Scope::Plugin)
        judge.set_node_id(request.node_id());
    return judge;
}

Status check_tunnel_target(const State& state, const Result<cluster::JudgeResponse>& judged) {
    if (!judged) return judged.error();
    const auto node = state.node(judged->node_id());
    if (!judged->allowed() || !node) return permission_denied();
    if (node->status() == model::kNodeStatusDown || node->status() == model::kNodeStatusDisconnected)
        return make_error(Code::FailedPrecondition, "the node is {}", node->status());
    return {};
}

void open_tunnel(Endpoints& e, TunnelRelay& relay, TunnelSupervisor& supervisor,
                 const cluster::TunnelOpenRequest& request, const Reply<cluster::TunnelOpenResponse>& done) {
    auto judge = tunnel_authorization(request);
    if (!judge) return done(std::move(judge).error());
    ports::call<cluster::JudgeResponse>(
        e.cluster(), "Access.Judge", std::move(*judge),
        [&e, &relay, &supervisor, done](const Result<cluster::JudgeResponse>& judged) {
            if (auto usable = check_tunnel_target(*e.replica().store.snapshot(), judged); !usable)
                return done(std::move(usable).error());
            relay.open(judged->node_id(), done);
            supervisor.ensure_running();
        });
}

void listen_for_tunnels(const Replica& replica, TunnelRelay& relay, TunnelSupervisor& supervisor,
                        const cluster::TunnelListenRequest& request,
                        const Reply<cluster::TunnelListenResponse>& done) {
    auto node = authenticate_node(*replica.store.snapshot(), request.node_id(), request.secret_id());
    if (!node) return done(std::move(node).error());
    relay.listen(request, done);
    supervisor.ensure_running();
}

}  // namespace

// The relay's calls are short. They run on the caller's thread, so that none queues ahead of a heartbeat.
void register_tunnel_endpoints(Endpoints& e) {
    auto& replica = e.replica();
    auto& relay = e.own<TunnelRelay>(replica.runtime, replica.options.memory.http_responses());
    auto& supervisor = e.own<TunnelSupervisor>(e, relay);
    e.handle<cluster::TunnelListenRequest, cluster::TunnelListenResponse>(
        {"Tunnels.Listen", RunOn::Caller}, bind_handler(listen_for_tunnels, replica, relay, supervisor));
    e.handle<cluster::TunnelOpenRequest, cluster::TunnelOpenResponse>(
        {"Tunnels.Open", RunOn::Caller}, bind_handler(open_tunnel, e, relay, supervisor));
    const auto add = [&](const char* name, auto method) {
        e.handle<cluster::TunnelRequest, cluster::TunnelResponse>(
            {name, RunOn::Caller},
            [&relay, method](const auto& request, auto done) { (relay.*method)(*request, std::move(done)); });
    };
    add("Tunnels.Read", &TunnelRelay::read);
    add("Tunnels.Write", &TunnelRelay::write);
    add("Tunnels.KeepAlive", &TunnelRelay::keep_alive);
    add("Tunnels.Close", &TunnelRelay::close);
}

}  // namespace drover::server
