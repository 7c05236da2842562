// SPDX-License-Identifier: Apache-2.0
// Selects the node for one allocation: the preferred node if it fits, otherwise the best in the ranking. Only
// if no node has capacity does it ask the Evictor. It ignores the quota's limits, which Placer checks. Pure.
#pragma once
#include <optional>
#include <vector>

#include "server-lite/scheduler/place/evictor.h"
#include "server-lite/scheduler/place/ranker.h"
#include "server-lite/scheduler/place/seeded.h"

namespace drover::server {

class NodeSelector {
 public:
    // See Placer for `contended`.
    NodeSelector(const CandidateNodes& nodes, const NodeScorer& scorer, Ranker& ranker, Evictor& evictor,
                 Seeded& seeded, bool contended)
        : nodes_(nodes),
          scorer_(scorer),
          ranker_(ranker),
          evictor_(evictor),
          seeded_(seeded),
          contended_(contended) {}

    // Overwrites `metric`, whether or not there is a place.
    std::optional<PlaceOption> select(const PlaceRequest& request, GroupView& group,
                                      model::AllocationMetric& metric);

 private:
    std::optional<PlaceOption> select_among_all(const PlaceRequest& request, GroupView& group,
                                                model::AllocationMetric& metric);
    std::optional<PlaceOption> select_only(const PlaceRequest& request, GroupView& group,
                                           model::AllocationMetric& metric);
    void shuffle_ties(std::vector<RankedNode>& top);
    void put_preferred_first(const PlaceRequest& request, std::vector<RankedNode>& top) const;

    const CandidateNodes& nodes_;
    const NodeScorer& scorer_;
    Ranker& ranker_;
    Evictor& evictor_;
    Seeded& seeded_;
    bool contended_;
};

}  // namespace drover::server
