// SPDX-License-Identifier: Apache-2.0
// Copies the disks of simulated servers and restores them later, within the limits of what Raft can survive.
#pragma once
#include "tests/sim/raft/cluster.h"

namespace drover::sim {

class Rollbacks {
 public:
    explicit Rollbacks(Cluster& cluster) : cluster_(cluster) {}

    void copy(const Server& server) { copies_[server.id()] = server.disk; }
    // Stops the server and restores its copy, which its storage detects. False if that is not survivable now.
    bool restore(Server& server);
    bool recovering() const;  // whether any server is recovering
    // A recovery has met a change to fewer than three voters. The cluster stays safe, but may need
    // peers.json.
    bool needs_operator() const;

 private:
    Cluster& cluster_;
    std::map<server::raft::ServerId, Disk> copies_;
};

}  // namespace drover::sim
