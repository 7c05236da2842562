// SPDX-License-Identifier: Apache-2.0
// Decides which running work a quota's guarantee covers, and which a claim may take.
//
// A guarantee goes to the quota's work in the order of its Standing. Work is covered if the quota's work of
// the same or a higher standing fits within the guarantee; the rest borrows. Among equals, any may be taken
// until the others fit, and the Evictor prefers the newest. If the oldest were exempt instead, a few of them
// on each node would keep another team from ever claiming a whole one. But
// what a quota borrows while a job already waits for its guarantee does not expose earlier work that cannot
// requeue to that job.
//
// A victim cannot take its capacity back, because the work that stays leaves it no claim. Pure.
#pragma once
#include <span>

#include "server-lite/scheduler/quota/preempt.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {

// Returns true if the guarantee covers one of the allocations or gangs that `blocked` waits to place.
bool is_covered(const State& state, const model::Job& job, const model::Evaluation& blocked);

// Returns the next time after `now` at which a minimum run time stops protecting an allocation from a job
// that has waited for its guarantee since `covered_since`, or kNeverEnds.
int64_t next_min_run_time_end(const State& state, const model::Job& job, int64_t covered_since, int64_t now);

// Tracks the quotas' usage against their guarantees, while a plan for `job` evicts their allocations.
class Guarantees {
 public:
    Guarantees(const State& state, const model::Job& job, int64_t covered_since = 0)
        : state_(state), job_(job), covered_since_(covered_since) {}

    // Sets since when the job has waited for its guarantee. The default, 0, means that it has not.
    void set_covered_since(int64_t time) { covered_since_ = time; }

    // Notes that the plan stops the allocation (by = -1), or withdraws that stop (by = 1).
    void count(const AllocRecord& record, int by);

    // In these two, `taken` are victims that have been chosen but not counted yet.
    // Returns true if the job must not preempt the victim, because another quota's guarantee covers it.
    // A system job ignores this protection, except on a node where it was preempted itself.
    bool protects(const Victim& victim, std::span<const VictimPtr> taken = {}) const;
    // Returns true if the victim must give way to `claim`, once its minimum run time is over.
    bool yields(const Victim& victim, const Claim& claim, std::span<const VictimPtr> taken = {}) const;

    // Returns the end of the victim's minimum run time, or 0 if it has none. Work that was placed after the
    // job began to wait for its guarantee must not prolong that wait.
    int64_t min_run_time_end(const Victim& victim) const;
    bool is_teammate(const Victim& victim) const;

 private:
    struct Quota {
        QuotaDimensions guaranteed;
        QuotaUse use;
        // The use of all work with this standing or a higher one. Needs a scan, so it is read on first use.
        std::optional<std::map<Standing, QuotaUse>> down_to;
        std::vector<std::pair<const AllocRecord*, int>> uncounted;  // changes that `down_to` lacks
        std::optional<std::vector<AllocPtr>> recent = {};  // placed while the job waited; read on first use
    };
    // Returns null if the allocation's quota has no guarantee.
    Quota* quota_of(const AllocRecord& record) const;
    // Returns the use of the victim's quota by work of at least its standing, apart from `taken`.
    QuotaUse use_down_to(const Victim& victim, std::span<const VictimPtr> taken) const;
    void subtract_later_work(const Victim& victim, std::span<const VictimPtr> taken, QuotaUse& use) const;
    bool covers(const Victim& victim, std::span<const VictimPtr> taken) const;
    bool yields_to_own_service(const Victim& victim, const Claim& claim,
                               std::span<const VictimPtr> taken) const;

    const State& state_;
    const model::Job& job_;
    int64_t covered_since_;
    std::set<const AllocRecord*> stopped_;
    mutable std::map<std::string_view, Quota> quotas_;  // read on first use
};

}  // namespace drover::server
