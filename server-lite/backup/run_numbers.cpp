// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/run_numbers.h"

#include "base/clock.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {

uint64_t last_run_number_to_restore(const State& current, const State& saved, int64_t age_ns) {
    // An array takes a number for each element at once. The rate falls for old snapshots, because tools for
    // Slurm store job IDs in 32 bits.
    constexpr int64_t kBurst = 1'000'000, kPerSecond = 100, kPerSecondLater = 2;
    constexpr int64_t kWeekSeconds = 7 * (24 * kHour / kSecond);
    // Servers of a lower feature level have no run numbers, nor has a state from Nomad.
    if (!has(current, Feature::RunNumbers) || saved.on_hold() ||
        continues_snapshot(current, saved, saved.index))
        return saved.last_run_number;
    const int64_t seconds = std::max<int64_t>(0, age_ns / kSecond), recent = std::min(seconds, kWeekSeconds);
    return saved.last_run_number +
           static_cast<uint64_t>(kBurst + recent * kPerSecond + (seconds - recent) * kPerSecondLater);
}

}  // namespace drover::server
