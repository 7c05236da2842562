// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/leader_probe.h"

#include "proto/cluster/cluster.pb.h"

namespace drover::server {

bool LeaderProbe::poll() {
    const auto standing = replica_.log().standing();
    if (!standing.leader || standing.leader->id == standing.id || standing.leader->address.empty())
        return false;
    const std::lock_guard lock(mutex_);
    if (const std::pair leader(standing.term, standing.leader->address); leader != leader_) {
        leader_ = leader;
        cancel_->cancel();
        channel_ = replica_.connect(leader.second);
        outcome_ = std::make_shared<Outcome>();
    }
    if (!outcome_->in_flight.exchange(true)) {
        cancel_ = std::make_shared<ports::CancelToken>();
        ports::call<cluster::LeaderResponse>(
            *channel_, "Cluster.Leader", cluster::StatusRequest(),
            [outcome = outcome_](const Result<cluster::LeaderResponse>& response) {
                outcome->failed = !response;
                outcome->in_flight = false;
            },
            cancel_);
    }
    return outcome_->failed;
}

}  // namespace drover::server
