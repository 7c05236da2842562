// SPDX-License-Identifier: Apache-2.0
// Retry delays of ServerLink.
#pragma once
#include <algorithm>
#include <cstdint>
#include <random>

namespace drover::agent {

// Doubles from min to max. Half of each delay is random.
class LinkBackoff {
 public:
    LinkBackoff(int64_t min_ns, int64_t max_ns) : min_(min_ns), max_(max_ns), next_(min_ns) {}
    void reset() { next_ = min_; }
    int64_t next() {
        const int64_t whole = next_;
        next_ = std::min(next_ * 2, max_);
        return whole / 2 + std::uniform_int_distribution<int64_t>(0, whole / 2)(random_);
    }

 private:
    int64_t min_;
    int64_t max_;
    int64_t next_;
    std::minstd_rand random_{std::random_device{}()};
};

}  // namespace drover::agent
