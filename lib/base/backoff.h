// SPDX-License-Identifier: Apache-2.0
// Exponential backoff. Delays are in whatever time unit the caller uses for `first` and `max`. The caller
// also supplies any random numbers, so that a simulation can repeat a run.
#pragma once
#include <algorithm>
#include <cstdint>

namespace drover {

// Returns `first` doubled `retries` times, but at most `max`. No argument may be negative.
constexpr int64_t backoff_delay(int64_t first, int64_t max, int64_t retries) {
    const int64_t shift = std::min<int64_t>(retries, 63);
    return first > (max >> shift) ? max : first << shift;
}

// How much jitter may shorten a delay: by up to a half or up to a quarter.
enum class Jitter { Half = 2, Quarter = 4 };

// Shortens a delay at random, so that many clients do not retry in step. Uses the low 10 bits of `random`.
constexpr int64_t with_jitter(int64_t delay, uint64_t random, Jitter jitter = Jitter::Quarter) {
    const int64_t range = delay / static_cast<int64_t>(jitter);
    const auto steps = static_cast<int64_t>(random % 1024);
    // Subtracts range * steps / 1024, split into two terms to avoid overflow.
    return delay - range / 1024 * steps - range % 1024 * steps / 1024;
}

// Yields first, 2 * first, 4 * first and so on, up to max.
class Backoff {
 public:
    constexpr Backoff(int64_t first, int64_t max) : first_(first), max_(max) {}

    constexpr int64_t next() { return backoff_delay(first_, max_, retries_++); }
    constexpr int64_t next(uint64_t random, Jitter jitter = Jitter::Quarter) {
        return with_jitter(next(), random, jitter);
    }
    constexpr void reset() { retries_ = 0; }
    // Returns the number of next() calls since the last reset.
    constexpr int64_t retries() const { return retries_; }

 private:
    int64_t first_;
    int64_t max_;
    int64_t retries_ = 0;
};

}  // namespace drover
