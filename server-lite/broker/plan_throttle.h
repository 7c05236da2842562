// SPDX-License-Identifier: Apache-2.0
// Turns: keeps workers from planning large jobs at the same time while their plans collide. With bin packing
// all of them want the same few nodes, so the second plan is mostly refused and its work is lost. Small jobs
// take no turns: they lose little, and gain from sharing a write of the log. Thread-safe.
#pragma once
#include <condition_variable>
#include <memory>
#include <mutex>

#include "base/clock.h"
#include "proto/model/job.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class PlanThrottle {
 public:
    static constexpr int kLarge = 100;               // allocations
    static constexpr int64_t kLasts = 10 * kSecond;  // after a collision; then workers try together again

    struct End {
        void operator()(PlanThrottle* turns) const;
    };
    using Turn = std::unique_ptr<PlanThrottle, End>;

    explicit PlanThrottle(Runtime& runtime) : runtime_(runtime) {}

    void refused(int placements);  // of one plan
    bool needed_for(const model::Job& job) const;
    Turn take();  // waits for those who asked before

 private:
    Runtime& runtime_;
    mutable std::mutex mutex_;
    std::condition_variable ended_;
    int64_t until_ = INT64_MIN;
    uint64_t asked_ = 0, served_ = 0;
};

}  // namespace drover::server
