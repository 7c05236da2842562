// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/peer_manager.h"

#include <algorithm>
#include <future>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/cluster.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/membership/autopilot.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/runtime/shutdown_error.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/removals.h"

namespace drover::server {
namespace {

constexpr std::string_view kVotersComponent = "server.voters";
constexpr int64_t kPeerReconcileNs = 500 * kMillisecond;
constexpr int64_t kPeerRpcTimeoutNs = 2 * kSecond;
constexpr int64_t kFinalOperationNs = 5 * kSecond;
constexpr size_t kLoggedReasonsMax = 1000;

}  // namespace

PeerManager::PeerManager(const Replica& replica, const Membership& membership, KeyExchange& key_exchange,
                         DutyRef<HealthMonitor> current_health)
    : replica_(replica),
      membership_(membership),
      key_exchange_(key_exchange),
      current_health_(std::move(current_health)),
      thread_(replica.runtime.pool(1)) {}

PeerManager::~PeerManager() {
    stop();
}

void PeerManager::start() {
    thread_->post([this] { reconcile(); });
}

void PeerManager::leave() {
    run_final_operation(
        [this](auto done) { replica_.log().remove_peer(replica_.log().standing().id, std::move(done)); });
}

void PeerManager::stop() {
    {
        const std::lock_guard lock(mutex_);
        if (std::exchange(stopped_, true)) return;
        if (in_flight_) in_flight_->cancel();
    }
    thread_->stop();
    key_exchange_.stop();
    run_final_operation([this](auto done) { replica_.log().transfer("", std::move(done)); });
}

void PeerManager::run_final_operation(const std::function<void(raft::Consensus::Done)>& operation) {
    if (!is_leader() || replica_.log().peers().size() < 2) return;
    const auto done = std::make_shared<std::promise<void>>();
    operation([done](const Result<uint64_t>&) { done->set_value(); });
    done->get_future().wait_for(std::chrono::nanoseconds(kFinalOperationNs));
}

void PeerManager::reconcile_later() {
    replica_.timers.schedule(replica_.runtime.mono_now() + kPeerReconcileNs,
                             [this] { thread_->post([this] { reconcile(); }); });
}

PeerManager::Servers PeerManager::servers_in(const model::ServerMembers& members) const {
    Servers out;
    for (const auto& member : members.members()) {
        const auto tag = [&](const char* name) { return member_tag(member, name); };
        if (member.status() == "left" || tag("region") != replica_.region || tag("id").empty()) continue;
        out[tag("id")] = {{tag("id"), member_rpc_address(member), true},
                          member.name(),
                          tag("nonvoter").empty() ? tag("expect") : "0",
                          member.status() == "failed",
                          announced_level(member),
                          tag("log")};
    }
    return out;
}

void PeerManager::save_log_id() {
    const auto id = log_id(*replica_.store.snapshot());
    if (id == saved_log_id_ || replica_.options.data_dir.empty() || replica_.config.log().engine() == "etcd")
        return;
    // After a failure, the next call tries again.
    if (write_file_durable(join_path(replica_.options.data_dir, kLogIdFile), id + "\n", 0600))
        saved_log_id_ = id;
}

void PeerManager::reconcile() {
    save_log_id();
    const auto known = servers_in(membership_.servers());
    for (const auto& [id, server] : known) seen_.insert(id);
    if (is_leader())
        update_peers(known);
    else if (replica_.log().peers().empty())
        try_bootstrap(known);
    key_exchange_.sync(is_leader());
    std::vector<raft::Peer> alive;
    for (const auto& [id, server] : known)
        if (!server.failed) alive.push_back(server.peer);
    if (!is_leader()) replica_.log().suggest_addresses(alive);
    reconcile_later();
}

void PeerManager::try_bootstrap(Servers known) {
    const auto expect = static_cast<size_t>(replica_.config.bootstrap_expect());
    if (expect == 0)
        return log_waiting("a leader to add this server; to create a new cluster, set bootstrap_expect");
    if (replica_.config.non_voting_server()) return log_waiting("a leader to add this non_voting_server");
    const auto only_joins = [](const auto& entry) { return entry.second.expect == "0"; };
    for (const auto& entry : known) {
        if (!only_joins(entry)) continue;
        // Do not bootstrap if a join-only server (bootstrap_expect = 0) already belongs to a cluster. It may
        // hold the only remaining copy of that cluster's state.
        const auto& name = entry.second.name;
        const auto peers = call_peer<cluster::PeersResponse>(entry.second, "Cluster.Peers");
        if (!peers) return log_waiting(fmt::format("{}: {}", name, peers.error().message()));
        if (!peers->addresses().empty())
            return log_waiting(fmt::format("the leader of {} to add this server", name));
    }
    std::erase_if(known, only_joins);
    if (known.size() < expect)
        return log_waiting(
            fmt::format("{} of {} servers have joined (bootstrap_expect)", known.size(), expect));
    if (known.size() > expect)
        return log_waiting(
            fmt::format("{} servers are known and bootstrap_expect is {}: set it to their number, or "
                        "remove the extra servers (`server force-leave`)",
                        known.size(), expect));
    std::vector<raft::Peer> initial_peers;
    for (const auto& [id, server] : known) {
        initial_peers.push_back(server.peer);
        if (server.expect != fmt::format("{}", expect))
            return log_waiting(
                fmt::format("bootstrap_expect is {} here and {} at {}", expect, server.expect, server.name));
        if (id == replica_.log().standing().id) continue;
        const auto theirs = call_peer<model::ServerMembers>(server, "Cluster.Members");
        if (!theirs) return log_waiting(fmt::format("{}: {}", server.name, theirs.error().message()));
        const auto same = [](const auto& one, const auto& other) { return one.first == other.first; };
        auto their_servers = servers_in(*theirs);
        std::erase_if(their_servers, only_joins);
        if (!std::equal(known.begin(), known.end(), their_servers.begin(), their_servers.end(), same))
            return log_waiting(fmt::format("{} does not know the same servers yet", server.name));
        const auto peers = call_peer<cluster::PeersResponse>(server, "Cluster.Peers");
        if (!peers) return log_waiting(fmt::format("{}: {}", server.name, peers.error().message()));
        if (!peers->addresses().empty())
            return log_waiting(
                fmt::format("{} is in a cluster: its leader will add this server", server.name));
    }
    replica_.log().bootstrap(std::move(initial_peers), [expect](const Result<uint64_t>& bootstrapped) {
        // Bootstrapping fails harmlessly if a leader has contacted this server in the meantime.
        if (bootstrapped) log::info(kVotersComponent, "bootstrapped the cluster", {{"servers", expect}});
    });
}

void PeerManager::update_peers(const Servers& known) {
    const auto peers = replica_.log().peers();
    const auto own = replica_.log().standing().id;
    const auto voters =
        std::count_if(peers.begin(), peers.end(), [](const auto& peer) { return peer.voter; });
    // Use the highest bootstrap_expect: a server that started alone may still be configured with 1.
    auto expect = replica_.config.bootstrap_expect();
    for (const auto& [id, server] : known) expect = std::max(expect, parse_int(server.expect).value_or(0));
    const bool enough = can_remove_voter(replica_.store.snapshot()->autopilot(), voters, expect);
    const auto health = current_health_();
    // Remove the servers that are gone. Raft accepts one membership change at a time, so later calls retry
    // any that it rejects.
    for (const auto& peer : peers) {
        const auto there = known.find(peer.id);
        const bool gone = there == known.end() ? seen_.contains(peer.id) ||
                                                     is_removed_server(*replica_.store.snapshot(), peer.id)
                                               : there->second.failed && enough;
        if (peer.id == own || !gone) continue;
        replica_.log().remove_peer(peer.id, [peer](const Result<uint64_t>& removed) {
            if (removed)
                log::info(kVotersComponent, "a server has left the cluster", {{"address", peer.address}});
        });
    }
    const auto fresh = addable_servers(known, peers);
    for (const auto& [id, server] : known) {
        const auto found = std::find_if(peers.begin(), peers.end(),
                                        [&id = id](const raft::Peer& peer) { return peer.id == id; });
        if (id == own || (found != peers.end() && *found == server.peer)) continue;
        if (found == peers.end() && !fresh.contains(id)) continue;
        const bool votes = found != peers.end();
        if (votes && !found->voter) {
            if (!health || !health->is_stable(id)) continue;
            // Check that the server is reachable. A new leader assumes that all servers are stable, and
            // gossip takes seconds to detect a failure. Promoting a dead server would cost a one-server
            // cluster its quorum.
            if (!call_peer<cluster::PeersResponse>(server, "Cluster.Peers")) continue;
        }
        replica_.log().set_peer(server.peer, [votes, name = server.name](const Result<uint64_t>& set) {
            if (set)
                log::info(kVotersComponent,
                          votes ? "promoted a server to voter" : "added a server as a non-voter",
                          {{"name", name}});
        });
    }
}

// Returns the IDs of the servers that can be added to Raft safely. A server that holds another cluster's log
// is excluded, because adding it would destroy that data.
std::set<std::string> PeerManager::addable_servers(const Servers& known,
                                                   const std::vector<raft::Peer>& peers) {
    std::set<std::string> found;
    bool others = false;
    for (const auto& [id, server] : known) {
        const auto is_peer = [&id = id](const raft::Peer& peer) { return peer.id == id; };
        if (server.failed || std::any_of(peers.begin(), peers.end(), is_peer)) continue;
        if (const auto level = state::feature_level(*replica_.store.snapshot());
            server.feature_level < level) {
            log_waiting(
                fmt::format("{} is refused: it supports feature level {} and the cluster uses {}; upgrade it",
                            server.name, server.feature_level, level));
            continue;
        }
        const auto theirs = call_peer<cluster::PeersResponse>(server, "Cluster.Peers");
        const auto own_log = log_id(*replica_.store.snapshot());
        const bool same_log = !own_log.empty() && server.log_id == own_log;
        const auto is_theirs = [&](const raft::Peer& peer) {
            // New servers often have the addresses of the lost ones.
            if (!same_log && !theirs->ids().empty()) return std::ranges::count(theirs->ids(), peer.id) > 0;
            return std::count(theirs->addresses().begin(), theirs->addresses().end(), peer.address) > 0;
        };
        if (theirs && (theirs->addresses().empty() || std::any_of(peers.begin(), peers.end(), is_theirs))) {
            found.insert(id);
            continue;
        }
        others = true;
        log_waiting(theirs ? fmt::format("{} has another cluster's state and cannot be added: stop it, and "
                                         "move its <data_dir>/server aside",
                                         server.name)
                           : fmt::format("{}: {}", server.name, theirs.error().message()));
    }
    // If this cluster has only one server and the region may contain a second cluster, add no servers. The
    // candidates could be intended for that second cluster.
    if (others && peers.size() == 1) found.clear();
    return found;
}

template <class Response>
Result<Response> PeerManager::call_peer(const Server& server, std::string_view method) {
    auto cancel = std::make_shared<ports::CancelToken>();
    {
        const std::lock_guard lock(mutex_);
        if (stopped_) return shutdown_error();
        in_flight_ = cancel;
    }
    const auto timer = replica_.timers.schedule(replica_.runtime.mono_now() + kPeerRpcTimeoutNs,
                                                [cancel] { cancel->cancel(); });
    std::promise<Result<std::unique_ptr<google::protobuf::Message>>> promise;
    ports::ServerChannel(server.peer.address, replica_.options.tls, replica_.region)
        .call(
            ports::cluster_method<cluster::StatusRequest, Response>(method),
            std::make_shared<cluster::StatusRequest>(), 1,
            [&](Result<std::unique_ptr<google::protobuf::Message>> result) {
                promise.set_value(std::move(result));
            },
            cancel);
    auto result = promise.get_future().get();
    replica_.timers.cancel(timer);
    if (!result) return std::move(result).error();
    return std::move(static_cast<Response&>(**result));
}

// Logs why bootstrapping or adding a server has to wait, once per reason.
void PeerManager::log_waiting(const std::string& why) {
    if (logged_.size() >= kLoggedReasonsMax) logged_.clear();
    if (logged_.insert(why).second) log::info(kVotersComponent, "waiting", {{"for", why}});
}

}  // namespace drover::server
