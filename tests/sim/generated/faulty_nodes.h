// SPDX-License-Identifier: Apache-2.0
// The invariants about nodes that fail every batch task, before or after starting it.
#pragma once
#include "server-lite/state/state.h"
#include "tests/sim/generated/ledger.h"

namespace drover::server::sim::generated {

// Checks a new allocation against the failures that were known `before`.
void check_avoidance(Ledger& ledger, const State& before, const State& state, const AllocRecord& placed);
// Checks that an index has not got its outcome from an attempt that should have been repeated.
void check_excuses(Ledger& ledger, const model::Job& job, const std::string& slot, std::string_view outcome);

}  // namespace drover::server::sim::generated
