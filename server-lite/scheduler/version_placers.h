// SPDX-License-Identifier: Apache-2.0
// Selects nodes by the constraints and resources of the job version that each wish runs. Callers report stops
// and placements only to Work::placer; the placer of an earlier version reads them from the plan. Pure.
#pragma once
#include "server-lite/scheduler/reconcile/reconcile.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server::detail {

class VersionPlacers {
 public:
    explicit VersionPlacers(Work& work) : work_(work) {}

    // Returns the nodes that are eligible for an earlier version, or for the current one if it is null.
    std::vector<NodePtr> nodes(const JobPtr& earlier) { return placer_of(earlier).nodes(); }
    // Work::placer must already count `wish.stop` as stopped, and the plan must not have that stop yet.
    std::optional<PlaceOption> select(const PlaceWish& wish, PlaceRequest request,
                                      model::AllocationMetric& metric, const Steer& steer = nullptr,
                                      const std::set<std::string>& avoided_nodes = {});
    // Records in the plan which version the new allocation runs.
    void record(const PlaceWish& wish, const std::string& alloc_id);
    bool runs_earlier_version(const std::string& alloc_id) const { return recorded_.contains(alloc_id); }
    // Undoes record(). Placements must be withdrawn in reverse order.
    void withdraw(const std::string& alloc_id);
    // Calls Placer::confine() for all versions. `members` are indexes into the nodes of Work::placer.
    void confine(const std::vector<size_t>& members, const std::string& reason);

 private:
    Placer& placer_of(const JobPtr& earlier);

    Work& work_;
    JobPtr version_;
    std::unique_ptr<Placer> placer_;  // for version_
    int stops_seen_ = 0, placements_seen_ = 0;
    std::vector<size_t> domain_;
    std::string outside_domain_;
    std::set<std::string> recorded_;
};

}  // namespace drover::server::detail
