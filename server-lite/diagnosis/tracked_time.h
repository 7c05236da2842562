// SPDX-License-Identifier: Apache-2.0
// The current time, for a computation whose result is cached. It records how long that result stays valid.
#pragma once
#include <algorithm>
#include <cstdint>

namespace drover::server {

class TrackedTime {
 public:
    static constexpr int64_t kNever = INT64_MAX;

    explicit TrackedTime(int64_t now) : now_(now) {}

    bool has_reached(int64_t time) {
        if (now_ < time) expiry_ = std::min(expiry_, time);
        return now_ >= time;
    }
    // A result that uses the exact time cannot be cached.
    int64_t now() {
        expire();
        return now_;
    }
    void expire() { expiry_ = now_; }
    // Returns the first time at which the same state may give another result.
    int64_t expiry() const { return expiry_; }

 private:
    int64_t now_, expiry_ = kNever;
};

}  // namespace drover::server
