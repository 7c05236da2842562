// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/plan_throttle.h"

namespace drover::server {

void PlanThrottle::refused(int placements) {
    if (placements < kLargeCount) return;
    const std::lock_guard lock(mutex_);
    until_ = runtime_.mono_now() + kDurationNs;
}

bool PlanThrottle::needed_for(const model::Job& job) const {
    int64_t count = 0;
    for (const auto& group : job.task_groups()) count += group.count();
    const std::lock_guard lock(mutex_);
    return count >= kLargeCount && runtime_.mono_now() < until_;
}

PlanThrottle::Turn PlanThrottle::take() {
    std::unique_lock lock(mutex_);
    const uint64_t mine = issued_++;
    runtime_.wait(
        ended_, lock, [&] { return served_ == mine; }, Runtime::kNoLimit);
    return Turn(this);
}

void PlanThrottle::End::operator()(PlanThrottle* throttle) const {
    const std::lock_guard lock(throttle->mutex_);
    ++throttle->served_;
    throttle->ended_.notify_all();
}

}  // namespace drover::server
