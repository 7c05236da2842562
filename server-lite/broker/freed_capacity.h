// SPDX-License-Identifier: Apache-2.0
// Records where capacity was freed, so that the batch queue retries only the jobs that might use it. Each
// event has an epoch, and each waiting job remembers the last epoch that it was checked against.
#pragma once
#include <map>
#include <set>
#include <vector>

#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

class FreedCapacity {
 public:
    // A node that gained capacity, during one pass over the queue.
    struct Node {
        NodePtr node;
        uint64_t epoch = 0;
        Amounts free;
        Reservations reservations = {};               // of the jobs passed so far; at most 64
        std::map<uint64_t, Amounts> unreserved = {};  // a cache, by the bit set of conflicting reservations

        bool might_fit(const Amounts& need, RunWindow window, const State& state);
    };

    void on_node(const std::string& id);
    void in_quota(const std::string& quota) { quotas_[quota] = ++epoch_; }
    void anywhere() { untracked_until_ = ++epoch_; }
    // Forgets the nodes. A job that was not checked against them is retried in any case.
    void forget_nodes();

    uint64_t epoch() const { return epoch_; }
    bool anywhere_since(uint64_t epoch) const { return epoch < untracked_until_; }
    bool in_quota_since(const std::string& quota, uint64_t epoch) const;
    std::vector<Node> nodes(const State& state) const;

 private:
    std::map<std::string, uint64_t> nodes_, quotas_;  // the epoch at which each last gained capacity
    uint64_t epoch_ = 1;
    uint64_t untracked_until_ = 1;  // up to this epoch, any node may have gained capacity
};

}  // namespace drover::server
