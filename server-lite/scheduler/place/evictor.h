// SPDX-License-Identifier: Apache-2.0
// Chooses the allocations that must leave so that another fits. A job has two grounds for that:
//  - It preempts jobs of a lower priority, if the configuration allows it and no guarantee protects them.
//  - It reclaims its quota's guarantee: a covered request evicts the work that yields to it (see Guarantees),
//    and takes that before any other victim.
// may_evict() is that rule. A gang is evicted as a whole. Pure.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "server-lite/scheduler/place/placement_quota.h"
#include "server-lite/scheduler/place/ranker.h"
#include "server-lite/scheduler/place/seeded.h"
#include "server-lite/scheduler/quota/quota_guarantee.h"

namespace drover::server {

class Evictor {
 public:
    Evictor(const State& state, const model::Job& job, const CandidateNodes& nodes, const NodeScorer& scorer,
            const PlacementQuota& quota, Seeded& seeded, int64_t now);

    // Returns true if the job has either ground.
    bool enabled() const { return preempts_ || quota_.headroom().has_guarantee(); }
    // Returns the earliest end of a minimum run time that has kept a claim from a borrower, or 0.
    int64_t next_reclaim_time() const { return next_reclaim_time_; }

    // Returns a place on this node, with its victims, and adds its score to `metric`.
    std::optional<PlaceOption> evict_on(const PlaceRequest& request, GroupView& group,
                                        const CandidateNode& node, model::AllocationMetric& metric);
    // Does the same on the node where eviction costs the least, and among those scores best. `ranker` must
    // have ranked `group`.
    std::optional<PlaceOption> evict_cheapest(const PlaceRequest& request, GroupView& group,
                                              const Ranker& ranker, model::AllocationMetric& metric);
    // Chooses allocations of the job's own quota, on any node, so that `needed` fits within `headroom`. Skips
    // those in `chosen`. Returns none if all that may be evicted are not enough.
    std::vector<AllocPtr> evict_for_quota(QuotaHeadroom headroom, const QuotaDemand& needed,
                                          const std::vector<AllocPtr>& chosen);
    // Returns true if the job's priority does not explain the eviction, so that its guarantee must.
    bool needs_claim(const AllocRecord& victim) const { return !preempts_ || !is_preemptible(victim, job_); }
    void set_covered_since(int64_t time) { guarantees_.set_covered_since(time); }

    // Lists the victims on the node that may be evicted, each taken alone. See PlacementQuota::claim().
    std::vector<VictimPtr> candidates_on(const CandidateNode& node, const Claim& claim) const;
    // Lists the allocations that the job could preempt by priority, even if preemption is disabled.
    std::vector<AllocPtr> preemptible_on(const CandidateNode& node) const;

    // In these two, the plan stops the allocation (by = -1), or withdraws that stop (by = 1).
    void count_against_guarantee(const AllocRecord& record, int by) { guarantees_.count(record, by); }
    void count_evicted(const model::Allocation& of_another_job, int by);
    // Discards the evictions that evict_cheapest() has cached.
    void invalidate_all() { cache_.clear(); }

 private:
    struct Eviction {
        uint64_t revision = 0;           // of the node's score when this was cached; see Ranker
        std::vector<VictimPtr> victims;  // empty if eviction does not help
        // The cost, most significant first.
        VictimRank rank;       // the highest victim_rank(), with the GPUs of all victims
        size_t elsewhere = 0;  // gang members on other nodes
        size_t allocs = 0;
        uint64_t age = 0;  // of the oldest victim, in log entries; only when reclaiming
        NodeScore score;   // without the victims
    };

    // `taken` are the victims that were chosen before this one.
    bool may_evict(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken) const;
    bool may_reclaim(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken) const;
    VictimRank victim_rank(const Victim& victim, const Claim& claim) const;
    Eviction find_eviction(const PlaceRequest& request, const GroupView& group,
                           const CandidateNode& node) const;

    const State& state_;
    const model::Job& job_;
    const CandidateNodes& nodes_;
    const NodeScorer& scorer_;
    const PlacementQuota& quota_;
    Seeded& seeded_;
    int64_t now_;
    mutable int64_t next_reclaim_time_ = 0;
    bool preempts_;
    Guarantees guarantees_{state_, job_};
    Victims victims_{state_};
    std::optional<std::vector<VictimPtr>> quota_candidates_;                    // listed on first use
    std::set<std::string> evicted_;                                             // IDs, by the plan so far
    std::map<std::pair<std::string, std::string>, int64_t> evicted_per_group_;  // by job and group
    std::vector<Eviction> cache_;                                               // per node
};

}  // namespace drover::server
