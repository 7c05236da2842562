// SPDX-License-Identifier: Apache-2.0
// Tests whether this follower can call the leader. Raft does not show it, because its streams stay open
// after new calls have begun to fail. Thread-safe.
#pragma once
#include <atomic>
#include <mutex>

#include "ports/cluster_port.h"
#include "server-lite/replica/replica.h"

namespace drover::server {

class LeaderProbe {
 public:
    explicit LeaderProbe(const Replica& replica) : replica_(replica) {}
    ~LeaderProbe() { cancel_->cancel(); }

    // Returns true if the last call in this term failed. Starts the next, unless one is in flight.
    bool poll();

 private:
    struct Outcome {  // shared with the RPC's callback, which may outlive this object
        std::atomic<bool> in_flight = false, failed = false;
    };

    const Replica& replica_;
    std::mutex mutex_;                         // guards the members below
    std::pair<uint64_t, std::string> leader_;  // term and address
    std::shared_ptr<ports::ClusterPort> channel_;
    std::shared_ptr<Outcome> outcome_;
    std::shared_ptr<ports::CancelToken> cancel_ = std::make_shared<ports::CancelToken>();
};

}  // namespace drover::server
