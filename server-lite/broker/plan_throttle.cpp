// SPDX-License-Identifier: Apache-2.0
#include "server-lite/broker/plan_throttle.h"

namespace drover::server {

void PlanThrottle::refused(int placements) {
    if (placements < kLarge) return;
    const std::lock_guard lock(mutex_);
    until_ = runtime_.mono_now() + kLasts;
}

bool PlanThrottle::needed_for(const model::Job& job) const {
    int64_t count = 0;
    for (const auto& group : job.task_groups()) count += group.count();
    const std::lock_guard lock(mutex_);
    return count >= kLarge && runtime_.mono_now() < until_;
}

PlanThrottle::Turn PlanThrottle::take() {
    std::unique_lock lock(mutex_);
    const uint64_t mine = asked_++;
    runtime_.wait(
        ended_, lock, [&] { return served_ == mine; }, Runtime::kNoLimit);
    return Turn(this);
}

void PlanThrottle::End::operator()(PlanThrottle* turns) const {
    const std::lock_guard lock(turns->mutex_);
    ++turns->served_;
    turns->ended_.notify_all();
}

}  // namespace drover::server
