// SPDX-License-Identifier: Apache-2.0
// Copies the disks of simulated servers and restores them later, within the limits of what Raft can survive.
#pragma once
#include "tests/sim/raft/cluster.h"

namespace drover::sim {

class Rollbacks {
 public:
    explicit Rollbacks(Cluster& cluster) : cluster_(cluster) {}

    void copy(const Server& server) { copies_[server.id()] = server.disk; }
    // Stops the server and replaces its disk with the saved copy, in a way that the server detects. Returns
    // false if the cluster could not survive that rollback now.
    bool restore(Server& server);
    bool recovering() const;  // whether any server is recovering from a disk rollback
    // Returns true if a server is recovering from a disk rollback while the membership changes to fewer than
    // three voters. The cluster stays safe in that case, but may make no progress until an operator supplies
    // peers.json.
    bool needs_operator() const;

 private:
    Cluster& cluster_;
    std::map<server::raft::ServerId, Disk> copies_;
};

}  // namespace drover::sim
