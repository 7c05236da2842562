// SPDX-License-Identifier: Apache-2.0
#include "server-lite/server.h"

#include "base/host_port.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/backup/schedule.h"
#include "server-lite/core.h"
#include "server-lite/leader/leader.h"
#include "server-lite/leader/peer_manager.h"
#include "server-lite/log/open_log.h"
#include "server-lite/log/raft_io/network.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/membership/members.h"
#include "server-lite/removal_enforcer.h"
#include "server-lite/rpc/grpc_listener.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/rpc/tcp_listener.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/removals.h"
#include "server-lite/unused_cluster.h"

namespace drover::server {

struct Server::Impl {
    explicit Impl(ServerOptions options) : core(std::move(options)) {}

    Core core;
    raft::GrpcNetwork network{core.options.tls, core.replica.region,
                              [this] { return log_id(*core.store.snapshot()); }};
    RemovalEnforcer removals{core.replica, core.membership, network};
    std::optional<PeerManager> peers;
    std::optional<BackupSchedule> backups;
    RpcRouter* router = nullptr;
    std::unique_ptr<GrpcListener> listener;
    std::mutex stop_mutex;
    bool stopped = false;
};

namespace {

// What the configuration leaves open, once at each start.
void warn_of_open_port(const Core& core, bool others_reach_it) {
    if (!others_reach_it) return;
    const auto warn = [&](std::string_view what) {
        log::warn("server", what,
                  {{"address", core.replica.bound_address()}, {"see", "docs/operating/tls.md"}});
    };
    if (core.options.tls->accepts_plaintext())
        warn(
            "the RPC port accepts calls without TLS: anyone who can reach it can act as a server or client, "
            "and read variables and their root keys in transit");
    else if (!core.options.tls->checks_names())
        warn(
            "tls.verify_server_hostname is false: anyone with a certificate from the CA can act as a server");
}

// The configuration was checked when it was read.
CallerLimits limits_of(const agentconfig::AgentConfig& config) {
    const auto& limits = config.limits();
    return {.handshake_ms = parse_duration(limits.rpc_handshake_timeout()).value_or(0) / kMillisecond,
            .connections = limits.rpc_max_conns_per_client()};
}

}  // namespace

Server::Server(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Server::~Server() {
    stop();
}

Result<std::unique_ptr<Server>> Server::start(ServerOptions options) {
    DROVER_ASSERT(options.config != nullptr);
    std::unique_ptr<Server> server(new Server(std::make_unique<Impl>(std::move(options))));
    auto& impl = *server->impl_;
    auto& core = impl.core;
    const auto& config = *core.options.config;
    DROVER_TRY(auto log, open_log(core.options, core.runtime, core.timed_fsm, &impl.network));
    DROVER_CHECK(check_machine(*core.store.snapshot(), core.options.tls->machine_name(), false));
    // The log tells others where this server is; whoever calls before it has started waits.
    std::unique_ptr<TcpListener> port;
    const auto& host = config.addresses().rpc();
    if (!host.empty()) {
        DROVER_TRY(port, TcpListener::open(host, static_cast<uint16_t>(config.ports().rpc())));
        core.replica.set_bound_address(join_host_port(host, port->port()));
    }
    DROVER_CHECK(core.start(std::move(log), Core::KeySharing::On));
    impl.peers.emplace(core.replica, core.membership, *core.key_exchange,
                       duty_of(core.leader_ref(), &Leader::health));
    impl.router =
        &core.start_rpc([&core](const std::string& region) { return core.membership.servers_in(region); });
    if (port) {
        warn_of_open_port(core, port->is_remotely_reachable());
        DROVER_TRY(impl.listener, GrpcListener::start(std::move(port), *impl.router, core.options.tls,
                                                      &impl.network.service(), core.runtime, core.metrics,
                                                      limits_of(config)));
        DROVER_CHECK(core.membership.start_gossip());
        impl.peers->start();
        impl.removals.start(*impl.listener);
    }
    impl.backups.emplace(core.replica, *core.keyring, core.metrics).start();
    log::info("server", "server is ready",
              {{"region", core.replica.region},
               {"rpc", impl.listener ? core.replica.bound_address() : "in-process"},
               {"applied_index", core.log->standing().applied_index}});
    return server;
}

void Server::stop() {
    if (!impl_) return;
    std::lock_guard lock(impl_->stop_mutex);
    if (std::exchange(impl_->stopped, true)) return;
    impl_->removals.stop();
    if (impl_->peers) impl_->peers->stop();
    impl_->core.stop_rpc();
    impl_->listener.reset();
    if (impl_->backups) impl_->backups->stop();
    impl_->core.stop();  // what it has under way may ask who is there
    impl_->core.membership.stop_gossip();
}

ports::ClusterPort& Server::port() {
    return *impl_->router;
}

ports::MembersPort* Server::members() {
    return impl_->core.membership.gossip();
}

gossip::Gossip* Server::gossip_pool() {
    return impl_->core.membership.gossip();
}

void Server::leave() {
    if (auto* gossip = impl_->core.membership.gossip()) gossip->leave();
    impl_->peers->leave();
}

Status Server::health() const {
    return impl_->core.replica.health();
}

ClusterView Server::cluster_view() const {
    const auto current = impl_->core.replica.store.snapshot();
    ClusterView view;
    view.healthy = health().has_value();
    view.federation_index = current->table(TableId::Federation);
    view.feature_level = state::feature_level(*current);
    if (const auto ca = current->cluster_ca.get("")) {
        view.ca_index = ca->modify_index();
        view.ca_fingerprint = ca->authorities(0).fingerprint();
    }
    const auto known = impl_->core.membership.members();
    for (const auto& member : known.members())
        if (member.status() == "alive" && member_tag(member, "region") == known.server_region())
            view.live_servers.push_back(member_tag(member, "http_addr"));
    return view;
}

std::vector<std::string> Server::peer_addresses() const {
    std::vector<std::string> addresses;
    for (const auto& peer : impl_->core.replica.log().peers()) addresses.push_back(peer.address);
    return addresses;
}

Status Server::check_unused() const {
    return check_unused_cluster(impl_->core.replica);
}

std::string Server::rpc_address() const {
    return impl_->core.replica.bound_address();
}

}  // namespace drover::server
