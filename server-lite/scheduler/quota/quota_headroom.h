// SPDX-License-Identifier: Apache-2.0
// Tracks how much of its namespace's quota a job can still use, while a plan is built or checked. Pure.
//
// A stopping allocation counts until it has ended. Its replacement starts only then, so the two count as
// one, with the larger of their amounts. A job at its limit can therefore still be updated.
#pragma once
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server-lite/scheduler/quota/quota_dimension.h"
#include "server-lite/scheduler/quota/reservation.h"

namespace drover::server {

// A guaranteed resource that a request needs.
struct ClaimedResource {
    QuotaDimension dimension;
    // By how much the quota exceeds the guarantee with the request. A service takes over that part
    // of the guarantee from the quota's batch work.
    int64_t excess = 0;
};
using Claim = std::vector<ClaimedResource>;  // empty if the guarantee does not cover the request

class QuotaHeadroom {
 public:
    QuotaHeadroom(const State& state, const model::Job& job);

    const std::string& name() const { return name_; }  // the quota's name; empty if it does not apply
    bool has_guarantee() const { return !guaranteed_.empty(); }
    const QuotaUse& use() const { return now_; }
    void add(const model::Allocation& placed, int times = 1);
    void release(const AllocRecord& record);
    void restore(const AllocRecord& record);  // undoes release()
    // Before any other change, these two show a later time: stopping allocations, and the given one, have
    // ended.
    void vacate_stopping();
    void vacate(const AllocRecord& record);
    // After vacate(): withholds what the quota's reservations need, unless the job ends before they begin.
    // Work that can claim the guarantee yields only to reservations that hold it.
    void respect(const Reservations& reservations, RunWindow window);
    // Returns a message for each limit that the changes so far, plus `demand`, would exceed. The current
    // usage, which fluctuates, follows a message's last comma. If a limit was lowered below the usage,
    // allocations can still be replaced by ones that are no larger.
    std::vector<std::string> lacks(const QuotaDemand& demand) const;
    // Returns true if `demand` would exceed a limit even if the quota were unused.
    bool never_fits(const QuotaDemand& demand) const;
    // Returns the guaranteed resources that `demand` needs, or none if it exceeds the guarantee of any of
    // them. A service gets what the quota's other services leave, and batch work what all running work
    // leaves.
    Claim claim(const QuotaDemand& demand) const { return claim(demand, reserved_guarantees_); }
    // Also returns true if only a reservation that holds the guarantee prevents a claim.
    bool covers(const QuotaDemand& demand) const;

 private:
    // How much more than now the quota will use when one of its reservations begins.
    struct ReservedGuarantee {
        std::optional<int64_t> held;    // cannot be claimed; not negative
        std::optional<int64_t> needed;  // cannot be borrowed either; negative if the usage will fall
    };

    Claim claim(const QuotaDemand& demand, const std::vector<ReservedGuarantee>& reservations) const;
    void add_reserved_shortages(const QuotaDemand& demand, std::vector<std::string>& out) const;
    bool counts(const AllocRecord& record) const;
    void count(const AllocRecord& record, int by);
    void add_use(const model::Job& of, const QuotaUse& use, int by);
    bool has_service_claims() const;
    // Returns the part of `now_` that service and system jobs use.
    const QuotaUse& service_use() const;
    bool takes_time_to_stop(const AllocRecord& record) const;
    // Returns the part of a replacement's amount that `previous`, which may be null, already covers.
    int64_t shared_amount(const QuotaDimension& limit, const AllocRecord* previous, int64_t amount) const;

    const State* state_;
    const model::Job* job_;
    std::string name_;
    QuotaDimensions limits_, guaranteed_;
    QuotaUse before_, now_;  // of the allocations that are meant to run
    // For each of limits_, what stopping allocations use beyond their replacements.
    std::vector<int64_t> stopping_before_, stopping_now_;
    std::set<const AllocRecord*> vacated_;
    mutable std::optional<QuotaUse> service_use_;  // needs a scan, so it is read on first use
    mutable std::vector<std::pair<QuotaUse, int>> service_changes_;  // that `service_use_` lacks
    std::vector<int64_t> reserved_;                                  // for each of limits_
    std::vector<ReservedGuarantee> reserved_guarantees_;             // for each of guaranteed_
};

// Returns true if a gang or an allocation of the job is larger than its whole quota.
bool exceeds_quota_alone(const State& state, const model::Job& job);
// Returns true if a placement failed for that reason.
bool exceeds_quota_alone(const model::AllocationMetric& metric);

// Whether quota is the only reason for the evaluation's failed placements.
bool waits_for_quota_alone(const model::Evaluation& eval);

// Returns true if an evaluation that is blocked only by its quota would still exceed it. Thousands of
// evaluations may wait for quota that only one can get, and this check spares the others a scan of the nodes.
bool still_lacks_quota(const State& state, const model::Evaluation& eval, const model::Job& job,
                       const Reservations& reservations, int64_t now);

}  // namespace drover::server
