// SPDX-License-Identifier: Apache-2.0
// The quota of the job that is being placed: what a request would add to it, and which guaranteed resources
// the request may claim. A request with a claim may evict borrowers (Evictor), and take reserved capacity
// (ReservedCapacity). Pure.
#pragma once
#include "server-lite/scheduler/place/place_request.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {

class PlacementQuota {
 public:
    PlacementQuota(const State& state, const model::Job& job)
        : state_(state), job_(job), headroom_(state, job) {}

    QuotaHeadroom& headroom() { return headroom_; }  // includes the plan so far
    const QuotaHeadroom& headroom() const { return headroom_; }

    // Includes the rest of the request's gang. Without an option, the demand is an estimate.
    QuotaDemand demand(const PlaceRequest& request, const PlaceOption* option = nullptr) const;
    // These return the guaranteed resources that the request needs, or none if it exceeds the guarantee. The
    // first is an estimate; the second counts the assigned devices and cores.
    Claim claim(const PlaceRequest& request, const model::Node& node) const;
    Claim claim(const PlaceRequest& request, const PlaceOption& option) const;

 private:
    const State& state_;
    const model::Job& job_;
    QuotaHeadroom headroom_;
};

}  // namespace drover::server
