// SPDX-License-Identifier: Apache-2.0
// How long a node's shutdown may take. Each limit counts from its beginning.
#pragma once
#include <algorithm>

#include "base/clock.h"

namespace drover::agent {

struct ShutdownLimits {
    int64_t delays_ns = 0;     // then the remaining shutdown delays are skipped
    int64_t order_ns = 0;      // then all remaining tasks are signalled at once
    int64_t workloads_ns = 0;  // then the storage plugins stop, even if their users have not
    int64_t total_ns = 0;
};

inline ShutdownLimits shutdown_limits(int64_t max_kill_timeout_ns) {
    constexpr int64_t kCleanupNs = 10 * kSecond;  // after a kill timeout
    const int64_t step = std::clamp(max_kill_timeout_ns, 30 * kSecond, 24 * kHour);
    return {2 * step, 4 * step, 5 * step + kCleanupNs, 6 * step + 2 * kCleanupNs};
}

}  // namespace drover::agent
