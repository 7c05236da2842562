// SPDX-License-Identifier: Apache-2.0
// Serializes the scheduling of large jobs while their plans conflict. With bin packing, concurrent workers
// pick the same few nodes, so most of the second plan is rejected. Small jobs are not throttled: they lose
// little work, and benefit from sharing a log write. Thread-safe.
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
    static constexpr int kLargeCount = 100;               // allocation count from which a job is throttled
    static constexpr int64_t kDurationNs = 10 * kSecond;  // how long throttling lasts after a conflict

    struct End {
        void operator()(PlanThrottle* throttle) const;
    };
    using Turn = std::unique_ptr<PlanThrottle, End>;

    explicit PlanThrottle(Runtime& runtime) : runtime_(runtime) {}

    void refused(int placements);  // reports how many placements of one plan were rejected
    bool needed_for(const model::Job& job) const;
    Turn take();  // blocks until every earlier caller has released its Turn

 private:
    Runtime& runtime_;
    mutable std::mutex mutex_;
    std::condition_variable ended_;
    int64_t until_ = INT64_MIN;
    uint64_t issued_ = 0, served_ = 0;
};

}  // namespace drover::server
