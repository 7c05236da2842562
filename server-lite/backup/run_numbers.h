// SPDX-License-Identifier: Apache-2.0
// Keeps a restore from issuing the run numbers of lost servers again. Output files and users' own records
// are named after those numbers.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

// Returns the last run number to restore with `saved`, a snapshot that is `age_ns` old. Unless `current` has
// seen all numbers since, it skips more than a cluster plausibly issues in that time. A later restore of the
// same snapshot thus skips those that followed an earlier restore too.
uint64_t last_run_number_to_restore(const State& current, const State& saved, int64_t age_ns);

}  // namespace drover::server
