// SPDX-License-Identifier: Apache-2.0
// Ranks all eligible nodes for one group. Every node is scored once; after a placement only the nodes that it
// changed are scored again, so that a placement among 10,000 nodes costs little more than among 100. Only the
// ranking of the latest group is stored, because a job may have thousands. Pure.
#pragma once
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server-lite/scheduler/place/node_ranking.h"
#include "server-lite/scheduler/place/node_scorer.h"

namespace drover::server {

// Returns true if the group's score on an idle node depends only on that node's devices and capacity.
bool scores_idle_nodes_alike(const GroupView& group);
// Returns true if nothing runs or is reserved on the node, and no fault sets it apart from its peers.
bool is_idle(const CandidateNode& node);

// Counts the nodes that cannot take an allocation, as the placement metrics show them.
class MisfitCounts {
 public:
    void count(const model::Node& node, const Misfit& misfit, int by);
    void put(model::AllocationMetric& metric) const;

 private:
    using Counts = std::map<std::string, int64_t>;
    int64_t filtered_ = 0, exhausted_ = 0;
    Counts filters_, folded_filters_, dimensions_, filtered_classes_, exhausted_classes_;
};

struct RankedNode {
    double total;
    size_t at;  // an index into CandidateNodes
};

class Ranker {
 public:
    Ranker(const CandidateNodes& nodes, const NodeScorer& scorer) : nodes_(nodes), scorer_(scorer) {}

    // Makes the ranking that of `group`, and brings it up to date.
    void rank(GroupView& group);

    // These read or change the ranking, so rank() must have been called.
    // Returns the few highest-scoring nodes that fit, best first.
    std::vector<RankedNode> best(const PlaceRequest& request) const;
    const NodeScore& score(size_t at) const { return ranking_->entries[at].score; }
    // Changes whenever the node is scored again, also for another group. Never 0.
    uint64_t revision(size_t at) const { return ranking_->entries[at].revision; }
    double spread_boost(size_t at) const;
    const MisfitCounts& misfits() const { return ranking_->misfits; }
    // Excludes the node until it is invalidated.
    void reject(size_t at, Misfit misfit) { store(at, {std::move(misfit)}); }

    // These make the next rank() score some or all nodes again.
    void invalidate(size_t at);
    void invalidate(const GroupView& group, const PropertyValue& shared);
    void invalidate_all() { ranking_ = nullptr; }

    // Filters all nodes but `members` with the label `reason`. An empty reason lifts the limit.
    void confine(const std::vector<size_t>& members, std::string reason);

    // Calls `trial` with a ranking of its own, and then restores the current one.
    template <class Trial>
    void with_temporary_ranking(const Trial& trial) {
        auto saved = std::exchange(ranking_, nullptr);
        trial();
        ranking_ = std::move(saved);
    }

 private:
    struct Entry {
        NodeScore score;
        size_t spread_class = 0;
        uint64_t revision = 0;
    };
    struct Ranking {
        Ranking(GroupView& of, size_t nodes)
            : group(&of), entries(nodes), order(nodes), sharing(of.properties.size()) {}
        GroupView* group;
        std::vector<Entry> entries;  // per node
        // Nodes of one spread class have the same value for each spread block. A class has two buckets in
        // `order`: the second is for nodes that run the group already, whose scores have one more part.
        std::vector<std::vector<int>> spread_values;  // per class
        NodeRanking order;
        MisfitCounts misfits;
        std::vector<size_t> stale;  // nodes to score again
        // For each distinct_property, the nodes that have each value.
        std::vector<std::map<std::string, std::vector<size_t>>> sharing;
    };

    void rank_all(GroupView& group);
    void store(size_t at, NodeScore score);

    const CandidateNodes& nodes_;
    const NodeScorer& scorer_;
    std::unique_ptr<Ranking> ranking_;
    uint64_t revisions_ = 0;
    std::vector<bool> in_domain_;  // per node; see confine()
    std::string outside_domain_;
};

}  // namespace drover::server
