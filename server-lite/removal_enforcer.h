// SPDX-License-Identifier: Apache-2.0
// Applies the state's machine removals to this server's TLS checks, connections and gossip.
#pragma once
#include "server-lite/membership/members.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

class GrpcListener;
namespace raft {
class GrpcNetwork;
}

class RemovalEnforcer {
 public:
    // Refuses revoked certificates from now on.
    RemovalEnforcer(const Replica& replica, const Membership& membership, raft::GrpcNetwork& network);
    RemovalEnforcer(const RemovalEnforcer&) = delete;
    RemovalEnforcer& operator=(const RemovalEnforcer&) = delete;
    ~RemovalEnforcer();

    // Begins to close the connections of removed machines. `listener` must live until stop().
    void start(GrpcListener& listener);
    void stop();

 private:
    void enforce(GrpcListener& listener);
    void disconnect_former_peers(const State& state);
    void stop_if_removed(const State& state);

    const Replica& replica_;
    const Membership& membership_;
    raft::GrpcNetwork& network_;
    std::unique_ptr<TimerQueue> thread_;        // null until start()
    std::map<std::string, std::string> peers_;  // the last server ID at each address
    int rounds_since_removal_ = 0;
};

}  // namespace drover::server
