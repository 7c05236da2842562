// SPDX-License-Identifier: Apache-2.0
#include "server-lite/removal_enforcer.h"

#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "server-lite/log/raft_io/network.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/rpc/grpc_listener.h"
#include "server-lite/state/removals.h"

namespace drover::server {

constexpr int64_t kEnforceRemovalsNs = kSecond;

RemovalEnforcer::RemovalEnforcer(const Replica& replica, const Membership& membership,
                                 raft::GrpcNetwork& network)
    : replica_(replica), membership_(membership), network_(network) {
    replica.options.tls->set_check([&replica](const ports::PeerCertificate& peer) {
        return check_machine(*replica.store.snapshot(), peer.machine_name, peer.local_server);
    });
}

RemovalEnforcer::~RemovalEnforcer() {
    stop();
    replica_.options.tls->set_check(nullptr);
}

void RemovalEnforcer::start(GrpcListener& listener) {
    if (!replica_.options.tls->identity()) return;
    thread_ = replica_.runtime.timers();
    enforce(listener);
}

void RemovalEnforcer::stop() {
    if (thread_) thread_->stop();
    thread_.reset();
}

void RemovalEnforcer::enforce(GrpcListener& listener) {
    const auto state = replica_.store.snapshot();
    listener.close_refused();
    if (auto* pool = membership_.gossip()) pool->evict_removed();
    if (replica_.config.log().engine() == "etcd")
        stop_if_removed(*state);
    else
        disconnect_former_peers(*state);
    thread_->schedule(replica_.runtime.mono_now() + kEnforceRemovalsNs,
                      [this, &listener] { enforce(listener); });
}

void RemovalEnforcer::disconnect_former_peers(const State& state) {
    for (const auto& peer : replica_.log().peers()) peers_[peer.address] = peer.id;
    std::erase_if(peers_, [&](const auto& peer) {
        const bool removed = is_removed_server(state, peer.second);
        if (removed) network_.disconnect(peer.first);
        return removed;
    });
}

// The other servers cannot keep a server out of etcd, so it must stop by itself.
void RemovalEnforcer::stop_if_removed(const State& state) {
    if (!is_removed_member(state, replica_.options.tls->machine_name(), replica_.log().standing().id)) return;
    // Wait one round, because this server may still be answering the request that removed it.
    if (++rounds_since_removal_ != 2) return;
    log::error("server",
               "stopping, because this machine was removed from the cluster: run `drover cluster join` with "
               "a new token to return");
    if (replica_.options.give_up) replica_.options.give_up();
}

}  // namespace drover::server
