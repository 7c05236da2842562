// SPDX-License-Identifier: Apache-2.0
// Withholds the capacity that is reserved for jobs ahead in the batch queue, by adding it to the nodes'
// usage. A job may use that capacity if it ends before the reservation begins. A request within its quota's
// guarantee may override the reservations, until the plan exceeds the guarantee. Pure.
#pragma once
#include <map>
#include <set>
#include <string>

#include "server-lite/scheduler/place/placement_quota.h"
#include "server-lite/scheduler/place/ranker.h"
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

class ReservedCapacity {
 public:
    ReservedCapacity(const State& state, CandidateNodes& nodes, Ranker& ranker, const PlacementQuota& quota)
        : state_(state), nodes_(nodes), ranker_(ranker), quota_(quota) {}

    // Withholds the reservations that conflict with a job that runs during `window`.
    void respect(const Reservations& reservations, RunWindow window);
    // Adds the reservations to the nodes that lack them, or whose share is outdated. Ends an override.
    void withhold();
    // Undoes withhold() and returns true if the request can claim the guarantee on a reserved node. The
    // reservation of a job that holds the same quota's guarantee stays, because it has the earlier claim.
    bool override_for(const PlaceRequest& request);
    bool is_overridden() const { return overridden_; }
    // Returns true if the job's own stops have changed a reserved node since withhold().
    bool is_outdated() const;

    // The plan's changes. `at` is an index into CandidateNodes.
    void count_usage(size_t at, const model::Allocation& alloc, int by);
    void count_stop(const std::string& alloc_id, int by);  // by = -1 stops it, by = 1 withdraws the stop
    void mark_outdated(size_t at);

 private:
    std::set<std::string> gone_allocs() const;
    void add_to(CandidateNode& node, const Reservations& on_node, const std::set<std::string>& gone);

    const State& state_;
    CandidateNodes& nodes_;
    Ranker& ranker_;
    const PlacementQuota& quota_;
    Reservations reservations_;
    RunWindow window_;
    // The usage of reserved nodes without their reservations. Stored only if withhold() may be undone.
    std::map<size_t, NodeUsage> real_usage_;
    // The nodes with a reservation that an override would lift, each with the reservations that would stay.
    std::map<size_t, Reservations> overridable_;
    std::set<size_t> outdated_;
    std::set<std::string> stopped_;  // allocation IDs
    bool overridden_ = false;
};

}  // namespace drover::server
