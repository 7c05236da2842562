// SPDX-License-Identifier: Apache-2.0
// The part of a forecast that depends on quotas: when the job's own quota allows it to start, and how the
// guarantees of all quotas affect its reservation. Pure.
#pragma once
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {

struct QuotaOutlook {
    std::vector<AllocEnding> endings;          // of the quota's allocations, earliest first
    int64_t within_limits_at = 0;              // a lower bound: it ignores reservations
    int64_t within_guarantee_at = kNeverEnds;  // from then on, the job can reclaim capacity
    std::string shortage;                      // the limit that the job exceeds now, if any
};

// Finds when one of `demands` fits the quota, as the allocations in `endings` end.
QuotaOutlook quota_outlook(QuotaHeadroom headroom, const std::vector<QuotaDemand>& demands,
                           std::vector<AllocEnding> endings, int64_t now);

// Returns true if the ready nodes have `use` left when all other quotas use their whole guarantees. It
// compares only totals.
bool fits_beside_guarantees(const State& state, const model::Job& job, const QuotaUse& use);

// Counts it in `forecast` if guaranteed work has postponed the job's start since the previous forecast. If
// that keeps happening, the reservation lapses, and `forecast` loses its placements.
void lapse_if_overridden(const State& state, const model::Job& job, const model::QueueContext& queue,
                         model::Forecast& forecast);

}  // namespace drover::server
