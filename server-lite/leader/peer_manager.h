// SPDX-License-Identifier: Apache-2.0
// Keeps a region's Raft membership in line with gossip. It bootstraps the cluster once. After that, the
// leader adds servers that join and removes those that leave; a failed voter stays until it is replaced.
//
// A server bootstraps when it knows exactly `bootstrap_expect` servers, itself included, and each confirms
// that it knows the same set and has no log. A server's set only grows, so it never confirms two different
// sets of one size, and all logs begin with the same entry. Servers with `bootstrap_expect = 0` are not
// counted; they wait for a leader to add them.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "server-lite/keyring/key_exchange.h"
#include "server-lite/leader/health_monitor.h"

namespace drover::server {

class PeerManager {
 public:
    PeerManager(const Replica& replica, const Membership& membership, KeyExchange& key_exchange,
                DutyRef<HealthMonitor> current_health);
    ~PeerManager();

    void start();  // call after the log and gossip have started
    // Removes this server from the Raft configuration if it is the leader. Call it after leaving gossip.
    void leave();
    void stop();  // transfers leadership, if held; call before gossip stops

 private:
    struct Server {
        raft::Peer peer;
        std::string name, expect;
        bool failed = false;
        uint32_t feature_level = 0;
        std::string log_id;
    };
    using Servers = std::map<std::string, Server>;  // by ID

    // Returns this region's servers, except those that have left.
    Servers servers_in(const model::ServerMembers& members) const;
    bool is_leader() const { return current_health_() != nullptr; }
    void reconcile();
    void reconcile_later();
    void save_log_id();
    void try_bootstrap(Servers known);
    void update_peers(const Servers& known);
    std::set<std::string> addable_servers(const Servers& known, const std::vector<raft::Peer>& peers);
    template <class Response>
    Result<Response> call_peer(const Server& server, std::string_view method);
    void log_waiting(const std::string& why);
    // Runs a Raft operation during shutdown, such as a leadership transfer, and waits a few seconds for it.
    // Does nothing unless this server is the leader and has peers.
    void run_final_operation(const std::function<void(raft::Consensus::Done done)>& operation);

    const Replica& replica_;
    const Membership& membership_;
    KeyExchange& key_exchange_;
    const DutyRef<HealthMonitor> current_health_;
    const std::unique_ptr<WorkPool> thread_;

    std::mutex mutex_;  // guards the next two members
    std::shared_ptr<ports::CancelToken> in_flight_;
    bool stopped_ = false;

    // Accessed only on thread_.
    std::set<std::string> seen_;    // IDs of all servers ever seen in gossip
    std::set<std::string> logged_;  // messages already logged
    std::string saved_log_id_;
};

}  // namespace drover::server
