// SPDX-License-Identifier: Apache-2.0
#include "server-lite/server.h"

#include "base/host_port.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/backup/schedule.h"
#include "server-lite/leader/core.h"
#include "server-lite/leader/peer_manager.h"
#include "server-lite/log/open_log.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/members.h"
#include "server-lite/rpc/grpc_listener.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/rpc/servers.h"
#include "server-lite/rpc/tcp_listener.h"
#include "server-lite/unused_cluster.h"

namespace drover::server {

struct Server::Impl {
    explicit Impl(ServerOptions options) : core(std::move(options)) {}

    Core core;
    PeerManager voters{core};
    BackupSchedule backups{core};
    std::unique_ptr<RpcRouter> router;
    std::unique_ptr<GrpcListener> listener;
    std::unique_ptr<gossip::Gossip> gossip;
    std::mutex stop_mutex;
    bool stopped = false;
};

namespace {

// What the configuration leaves open, once at each start.
void warn_of_open_port(const Core& core, bool others_reach_it) {
    if (!others_reach_it) return;
    const auto warn = [&](std::string_view what) {
        log::warn("server", what, {{"address", core.bound_address()}, {"see", "docs/operating/tls.md"}});
    };
    if (core.tls->accepts_plaintext())
        warn(
            "the cluster's port takes calls without TLS: whoever reaches it can act as a server or client, "
            "and read "
            "variables and their root keys on the way");
    else if (!core.tls->checks_names())
        warn(
            "tls.verify_server_hostname is false: whoever has any certificate of the authority can act as a "
            "server");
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
    const auto& config = *impl.core.options.config;
    DROVER_TRY(auto log, open_log(impl.core, &impl.voters.network()));
    // The log tells others where this server is; whoever calls before it has started waits.
    std::unique_ptr<TcpListener> port;
    const auto& host = config.addresses().rpc();
    if (!host.empty()) {
        DROVER_TRY(port, TcpListener::open(host, static_cast<uint16_t>(config.ports().rpc())));
        impl.core.set_bound_address(join_host_port(host, port->port()));
    }
    DROVER_CHECK(impl.core.start(std::move(log)));
    impl.router = std::make_unique<RpcRouter>(impl.core, [&core = impl.core](const std::string& region) {
        return servers_of_region(core, region);
    });
    impl.core.cluster = impl.router.get();
    if (port) {
        warn_of_open_port(impl.core, port->is_remotely_reachable());
        DROVER_TRY(impl.listener,
                   GrpcListener::start(std::move(port), *impl.router, impl.core.tls, &impl.voters.service(),
                                       impl.core.runtime, limits_of(config)));
        DROVER_TRY(impl.gossip, start_gossip(impl.core));
        impl.core.gossip = impl.gossip.get();
        impl.voters.start();
    }
    impl.backups.start();
    log::info("server", "server is ready",
              {{"region", impl.core.region},
               {"rpc", impl.listener ? impl.core.bound_address() : "in-process"},
               {"applied_index", impl.core.log->standing().applied_index}});
    return server;
}

void Server::stop() {
    if (!impl_) return;
    std::lock_guard lock(impl_->stop_mutex);
    if (std::exchange(impl_->stopped, true)) return;
    impl_->voters.stop();
    if (impl_->router) impl_->router->stop();
    impl_->listener.reset();
    impl_->backups.stop();
    impl_->core.stop();  // what it has under way may ask who is there
    impl_->core.gossip = nullptr;
    impl_->gossip.reset();
}

ports::ClusterPort& Server::port() {
    return *impl_->router;
}

ports::MembersPort* Server::members() {
    return impl_->gossip.get();
}

void Server::leave() {
    if (impl_->gossip) impl_->gossip->leave();
    impl_->voters.leave();
}

Status Server::health() const {
    return server_health(impl_->core);
}

Status Server::check_unused() const {
    return check_unused_cluster(impl_->core);
}

std::string Server::rpc_address() const {
    return impl_->core.bound_address();
}

}  // namespace drover::server
