// SPDX-License-Identifier: Apache-2.0
// The smallest step that a waiting job can take: one allocation, or a whole gang. Pure.
#pragma once
#include "server-lite/scheduler/hardware/amounts.h"
#include "server-lite/scheduler/quota/quota_dimension.h"

namespace drover::server {

struct ForecastDemand {
    // `failed` is the evaluation with the job's latest placement failures.
    ForecastDemand(const State& state, const model::Job& of, const model::Evaluation& failed);

    // Returns true for a running member of a gang that waits. It must stay.
    bool is_fellow_member(const AllocRecord& record) const;

    const model::Job& job;
    std::vector<const model::TaskGroup*> groups;  // those with unplaced allocations
    std::map<std::string, size_t> gangs;          // unplaced members, by gang
    std::vector<QuotaDemand> steps;               // each possible step, as the quota counts it
    Amounts need;                                 // the least that one allocation takes
    size_t allocations = SIZE_MAX;                // the fewest that can start
};

}  // namespace drover::server
