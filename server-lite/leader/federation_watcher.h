// SPDX-License-Identifier: Apache-2.0
// Polls the other regions, to follow their CA rotations, server addresses and removals. The authoritative
// region learns these from each region, and the others learn all of them from the authoritative region.
#pragma once
#include <map>
#include <mutex>

#include "ports/cluster_port.h"
#include "server-lite/leader/duty.h"
#include "server-lite/membership/members.h"

namespace drover::cluster {
class FederatedRegions;
}

namespace drover::server {

// Describes this region for the others. Fails if the cluster has no CA.
Result<cluster::FederatedRegion> describe_region(const Replica& replica, const Membership& membership);

class FederationWatcher final : public Duty {
 public:
    FederationWatcher(Term& term, const Membership& membership,
                      const std::atomic<ports::ClusterPort*>& cluster)
        : Duty(term), membership_(membership), cluster_(cluster) {}
    void begin(const State& state) override;
    void changed(const Effects& effects) override { begin(*effects.state); }

    // Returns the error of each region whose last poll failed.
    std::map<std::string, std::string> errors() const;

 private:
    struct Poll {
        bool in_flight = false;
        std::string error;
    };
    void poll_all();
    void poll(ports::ClusterPort& port, const std::string& region);
    Status update(const std::string& region, const Result<cluster::FederatedRegions>& response);

    const Membership& membership_;
    const std::atomic<ports::ClusterPort*>& cluster_;  // null until the RPC router starts
    bool started_ = false;
    mutable std::mutex mutex_;  // guards polls_
    std::map<std::string, Poll> polls_;
};

}  // namespace drover::server
