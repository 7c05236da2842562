// SPDX-License-Identifier: Apache-2.0
// Quota guarantees. A job that fits within its quota's guarantee may preempt borrowers, and other quotas'
// jobs cannot preempt it. Both follow from the same condition, so a victim cannot preempt its preemptor.
// Pure.
#pragma once
#include <span>

#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {

// Returns true if a gang or an allocation of the job fits within the unused part of its quota's guarantee.
bool may_reclaim(const State& state, const model::Job& job);

// Tracks the usage of other quotas against their guarantees, while a plan for `job` preempts their
// allocations.
class Guarantees {
 public:
    Guarantees(const State& state, const model::Job& job) : state_(state), job_(job) {}

    // Notes that the plan stops the allocation (by = -1), or withdraws that stop (by = 1).
    void count(const AllocRecord& record, int by);

    // In these two, `taken` are victims that have been chosen but not counted yet.
    // Returns true if the victim is within its quota's guarantee. System jobs ignore this protection.
    bool protects(const Victim& victim, std::span<const VictimPtr> taken = {}) const;
    // Returns true if the victim holds one of the `claimed` resources beyond its quota's guarantee, if any.
    // In an isolated namespace, it need not hold one of them.
    bool borrows(const Victim& victim, const QuotaDimensions& claimed,
                 std::span<const VictimPtr> taken = {}) const;

 private:
    struct Quota {
        QuotaDimensions guaranteed;
        QuotaUse use;
    };
    // Returns null if the allocation's quota has no guarantee.
    Quota* quota_of(const AllocRecord& record) const;
    bool shares_quota(const Victim& victim) const;
    bool within_guarantee(const Victim& victim, std::span<const VictimPtr> taken) const;

    const State& state_;
    const model::Job& job_;
    mutable std::map<std::string_view, Quota> quotas_;  // read on first use
};

}  // namespace drover::server
