// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/peer_manager.h"

#include <algorithm>
#include <future>

#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/cluster.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/leader/core.h"
#include "server-lite/leader/term.h"
#include "server-lite/membership/autopilot.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/membership/members.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr std::string_view kVotersComponent = "server.voters";
constexpr int64_t kLookEveryNs = 500 * kMillisecond;
constexpr int64_t kAnswerNs = 2 * kSecond;
constexpr int64_t kLastWishNs = 5 * kSecond;
constexpr size_t kSaidMax = 1000;

}  // namespace

PeerManager::PeerManager(Core& core)
    : core_(core), network_(core.tls, core.region), thread_(core.runtime.pool(1)) {
    core.key_exchange = std::make_unique<KeyExchange>(core);
}

PeerManager::~PeerManager() {
    stop();
}

void PeerManager::start() {
    thread_->post([this] { look(); });
}

void PeerManager::leave() {
    last_wish([this](auto done) { core_.log->remove_peer(core_.log->standing().id, std::move(done)); });
}

void PeerManager::stop() {
    {
        const std::lock_guard lock(mutex_);
        if (std::exchange(stopped_, true)) return;
        if (asking_) asking_->cancel();
    }
    thread_->stop();
    if (core_.key_exchange) core_.key_exchange->stop();
    last_wish([this](auto done) { core_.log->transfer("", std::move(done)); });
}

void PeerManager::last_wish(const std::function<void(raft::Consensus::Done)>& wish) {
    if (!core_.leader() || core_.log->peers().size() < 2) return;
    const auto done = std::make_shared<std::promise<void>>();
    wish([done](const Result<uint64_t>&) { done->set_value(); });
    done->get_future().wait_for(std::chrono::nanoseconds(kLastWishNs));
}

void PeerManager::look_later() {
    core_.timers.schedule(core_.runtime.mono_now() + kLookEveryNs,
                          [this] { thread_->post([this] { look(); }); });
}

PeerManager::Servers PeerManager::servers_in(const model::ServerMembers& members) const {
    Servers out;
    for (const auto& member : members.members()) {
        const auto tag = [&](const char* name) {
            const auto found = member.tags().find(name);
            return found == member.tags().end() ? std::string() : found->second;
        };
        if (member.status() == "left" || tag("region") != core_.region || tag("id").empty()) continue;
        const auto port = static_cast<int64_t>(parse_uint(tag("port")).value_or(0));
        out[tag("id")] = {{tag("id"), join_host_port(tag("rpc_addr"), port), true},
                          member.name(),
                          tag("expect"),
                          member.status() == "failed",
                          announced_level(member)};
    }
    return out;
}

void PeerManager::look() {
    const auto known = servers_in(server_members(core_));
    for (const auto& [id, server] : known) seen_.insert(id);
    if (core_.leader())
        keep(known);
    else if (core_.log->peers().empty())
        found(known);
    core_.key_exchange->look();
    std::vector<raft::Peer> alive;
    for (const auto& [id, server] : known)
        if (!server.failed) alive.push_back(server.peer);
    if (!core_.leader()) core_.log->suggest_addresses(alive);
    look_later();
}

void PeerManager::found(Servers known) {
    const auto expect = static_cast<size_t>(core_.config.bootstrap_expect());
    if (expect == 0) return say("a leader to add this server; to create a new cluster, set bootstrap_expect");
    const auto only_joins = [](const auto& entry) { return entry.second.expect == "0"; };
    for (const auto& entry : known) {
        if (!only_joins(entry)) continue;
        // A join-only server may hold the only remaining copy of a cluster's state.
        const auto& name = entry.second.name;
        const auto peers = ask<cluster::PeersResponse>(entry.second, "Cluster.Peers");
        if (!peers) return say(fmt::format("{}: {}", name, peers.error().message()));
        if (!peers->addresses().empty()) return say(fmt::format("the leader of {} to add this server", name));
    }
    std::erase_if(known, only_joins);
    if (known.size() < expect)
        return say(fmt::format("{} of {} servers are there (bootstrap_expect)", known.size(), expect));
    if (known.size() > expect)
        return say(
            fmt::format("{} servers are known and bootstrap_expect is {}: set it to their number, or "
                        "take those away that are too many (`server force-leave`)",
                        known.size(), expect));
    std::vector<raft::Peer> founders;
    for (const auto& [id, server] : known) {
        founders.push_back(server.peer);
        if (server.expect != fmt::format("{}", expect))
            return say(
                fmt::format("bootstrap_expect is {} here and {} at {}", expect, server.expect, server.name));
        if (id == core_.log->standing().id) continue;
        const auto theirs = ask<model::ServerMembers>(server, "Cluster.Members");
        if (!theirs) return say(fmt::format("{}: {}", server.name, theirs.error().message()));
        const auto same = [](const auto& one, const auto& other) { return one.first == other.first; };
        auto of_theirs = servers_in(*theirs);
        std::erase_if(of_theirs, only_joins);
        if (!std::equal(known.begin(), known.end(), of_theirs.begin(), of_theirs.end(), same))
            return say(fmt::format("{} does not know the same servers yet", server.name));
        const auto peers = ask<cluster::PeersResponse>(server, "Cluster.Peers");
        if (!peers) return say(fmt::format("{}: {}", server.name, peers.error().message()));
        if (!peers->addresses().empty())
            return say(fmt::format("{} is in a cluster: its leader will take this server in", server.name));
    }
    core_.log->bootstrap(std::move(founders), [expect](const Result<uint64_t>& founded) {
        // Bootstrapping fails harmlessly if a leader has contacted this server in the meantime.
        if (founded) log::info(kVotersComponent, "the cluster is founded", {{"servers", expect}});
    });
}

void PeerManager::keep(const Servers& known) {
    const auto peers = core_.log->peers();
    const auto own = core_.log->standing().id;
    const auto voters =
        std::count_if(peers.begin(), peers.end(), [](const auto& peer) { return peer.voter; });
    // Use the highest bootstrap_expect: a server that started alone may still be configured with 1.
    auto expect = core_.config.bootstrap_expect();
    for (const auto& [id, server] : known) expect = std::max(expect, parse_int(server.expect).value_or(0));
    const bool enough = may_let_go(core_.store.snapshot()->autopilot(), voters, expect);
    const auto term = core_.term();
    // Raft accepts one membership change at a time. Later rounds retry the others.
    for (const auto& peer : peers) {
        const auto there = known.find(peer.id);
        const bool gone = there == known.end() ? seen_.contains(peer.id) : there->second.failed && enough;
        if (peer.id == own || !gone) continue;
        core_.log->remove_peer(peer.id, [peer](const Result<uint64_t>& removed) {
            if (removed)
                log::info(kVotersComponent, "a server has left the cluster", {{"address", peer.address}});
        });
    }
    const auto fresh = newcomers(known, peers);
    for (const auto& [id, server] : known) {
        const auto found = std::find_if(peers.begin(), peers.end(),
                                        [&id = id](const raft::Peer& peer) { return peer.id == id; });
        if (id == own || (found != peers.end() && *found == server.peer)) continue;
        if (found == peers.end() && !fresh.contains(id)) continue;
        const bool votes = found != peers.end();
        if (votes && !found->voter) {
            if (!term || !term->health.may_vote(id)) continue;
            // Check that the server is reachable. A new leader assumes that all servers are stable, and
            // gossip takes seconds to detect a failure. Promoting a dead server would cost a one-server
            // cluster its quorum.
            if (!ask<cluster::PeersResponse>(server, "Cluster.Peers")) continue;
        }
        core_.log->set_peer(server.peer, [votes, name = server.name](const Result<uint64_t>& set) {
            if (set)
                log::info(kVotersComponent, votes ? "a server has a vote" : "a server gets the log",
                          {{"name", name}});
        });
    }
}

// Returns the servers that can be added safely. A server with another cluster's log would lose its data.
std::set<std::string> PeerManager::newcomers(const Servers& known, const std::vector<raft::Peer>& peers) {
    std::set<std::string> found;
    bool others = false;
    for (const auto& [id, server] : known) {
        const auto is_peer = [&id = id](const raft::Peer& peer) { return peer.id == id; };
        if (server.failed || std::any_of(peers.begin(), peers.end(), is_peer)) continue;
        if (const auto level = state::feature_level(*core_.store.snapshot()); server.feature_level < level) {
            say(fmt::format("{} is refused: it supports feature level {} and the cluster uses {}; upgrade it",
                            server.name, server.feature_level, level));
            continue;
        }
        const auto theirs = ask<cluster::PeersResponse>(server, "Cluster.Peers");
        const auto is_theirs = [&](const raft::Peer& peer) {
            return std::count(theirs->addresses().begin(), theirs->addresses().end(), peer.address) > 0;
        };
        if (theirs && (theirs->addresses().empty() || std::any_of(peers.begin(), peers.end(), is_theirs))) {
            found.insert(id);
            continue;
        }
        others = true;
        say(theirs ? fmt::format("{} has a state of its own and is not taken in: it needs an empty data_dir",
                                 server.name)
                   : fmt::format("{}: {}", server.name, theirs.error().message()));
    }
    // If the region has two clusters, a single-server cluster must not claim new servers.
    if (others && peers.size() == 1) found.clear();
    return found;
}

template <class Response>
Result<Response> PeerManager::ask(const Server& server, std::string_view method) {
    auto cancel = std::make_shared<ports::CancelToken>();
    {
        const std::lock_guard lock(mutex_);
        if (stopped_) return Error(Code::Cancelled, "the server is shutting down");
        asking_ = cancel;
    }
    const auto timer =
        core_.timers.schedule(core_.runtime.mono_now() + kAnswerNs, [cancel] { cancel->cancel(); });
    std::promise<Result<std::unique_ptr<google::protobuf::Message>>> promise;
    ports::ServerChannel(server.peer.address, core_.tls, core_.region)
        .call(
            ports::cluster_method<cluster::StatusRequest, Response>(method),
            std::make_shared<cluster::StatusRequest>(), 1,
            [&](Result<std::unique_ptr<google::protobuf::Message>> result) {
                promise.set_value(std::move(result));
            },
            cancel);
    auto result = promise.get_future().get();
    core_.timers.cancel(timer);
    if (!result) return std::move(result).error();
    return std::move(static_cast<Response&>(**result));
}

// Logs why bootstrapping or adding a server has to wait, once per reason.
void PeerManager::say(const std::string& why) {
    if (said_.size() >= kSaidMax) said_.clear();
    if (said_.insert(why).second) log::info(kVotersComponent, "waiting", {{"for", why}});
}

}  // namespace drover::server
