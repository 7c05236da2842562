// SPDX-License-Identifier: Apache-2.0
// Scores a node for one more allocation of a group. The score is the mean of the parts that apply, as listed
// in docs/jobs/placement.md. Under the binpack algorithm, the growth of stranded GPU capacity takes the place
// of the binpack part wherever GPUs are involved. Pure.
#pragma once
#include <vector>

#include "server-lite/scheduler/place/node_fit.h"
#include "server-lite/scheduler/place/place_request.h"

namespace drover::server {

// Omits the reschedule penalty and the spread boost, which change even if the node does not.
struct NodeScore {
    Misfit misfit;  // if set, the rest is zero
    double binpack = 0, devices = 0, anti_affinity = 0, affinity = 0;
    float locality = 0, packing = 0, numa = 0, otherwise = 0;      // of cores and devices; see HardwareOffer
    double sum = 0;                                                // of the parts that apply
    int parts = 0;                                                 // how many apply
    float stranded_before = 0, stranded_after = 0, free_gpus = 0;  // see model::GpuFragmentation
    bool packs_devices = false;                                    // GPU fragmentation is the main part

    void add(double part) {
        sum += part;
        ++parts;
    }
    // Returns the mean of all parts that apply.
    double total(bool penalty, double spread) const {
        return (sum - penalty + spread) / (parts + penalty + (spread != 0));
    }
};

class NodeScorer {
 public:
    NodeScorer(const State& state, const model::Job& job, const CandidateNodes& nodes,
               const GroupViews& groups, int64_t now);

    // Assumes that the node is feasible.
    NodeScore score(const GroupView& group, const CandidateNode& node, const NodeUsage& usage) const;
    NodeScore score_if_feasible(GroupView& group, const CandidateNode& node) const;
    // `values` has the node's SpreadUse::value_of() for each of the group's spread blocks.
    double spread_boost(GroupView& group, const std::vector<int>& values) const;
    // Adds the score and its parts to the metric. The selected node must come first.
    void put(const PlaceRequest& request, GroupView& group, const CandidateNode& node, const NodeScore& score,
             model::AllocationMetric& metric) const;

 private:
    double anti_affinity(const GroupView& group, const CandidateNode& node) const;
    // Returns the part that replaces the binpack and anti-affinity parts, and fills in its details.
    double packing(const GroupView& group, const CandidateNode& node, const NodeUsage& usage,
                   const std::optional<HardwareOffer>& offer, NodeScore& score) const;

    const GroupViews& groups_;
    int64_t now_;
    bool spread_algorithm_;
    bool packs_batch_work_;  // a batch job is bin-packed onto a cluster with GPUs
};

}  // namespace drover::server
