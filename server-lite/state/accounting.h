// SPDX-License-Identifier: Apache-2.0
// Resource accounting: the GPU and CPU time allocated to each namespace, job and user. An account stores what
// is allocated now and its usage up to the last change, so running allocations need no periodic writes.
// fsm/ledger.h updates the accounts from feature level 2 on. Pure: callers pass the time.
#pragma once
#include <cstdint>
#include <string_view>

#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr double kMilliPerUnit = 1000;

struct DecayedUsage {
    double gpu_seconds = 0;
    double core_seconds = 0;
};

// Returns the namespace's usage up to `now_ns`, including running allocations. The weight of past usage
// halves every `half_life_ns`, which must be positive. The cost does not depend on the number of jobs or
// allocations.
DecayedUsage decayed_usage(const State& state, std::string_view ns, int64_t now_ns, int64_t half_life_ns);

// Adds a charged allocation's GPUs to those that its submitter holds (by = 1), or removes them (by = -1).
void count_held_gpus(State& state, const AllocRecord& record, int by);
int64_t milligpus_held_by(const State& state, std::string_view ns, std::string_view submitter);

// Returns the namespace's fair-share weight, which is positive and 1 by default.
double fair_share_weight(const State& state, std::string_view ns);

}  // namespace drover::server
