// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_limiter.h"

namespace drover::agent {

void StartLimiter::take(std::function<void(Turn)> go) {
    {
        const std::lock_guard lock(mutex_);
        waiting_.push_back(std::move(go));
    }
    hand_out(0);
}

void StartLimiter::hand_out(uint64_t over) {
    std::vector<std::pair<uint64_t, std::function<void(Turn)>>> given;
    {
        const std::lock_guard lock(mutex_);
        const auto now = std::chrono::steady_clock::now();
        counted_.erase(over);
        while (!counted_.empty() && counted_.begin()->second <= now) counted_.erase(counted_.begin());
        for (; !waiting_.empty() && counted_.size() < at_once_; waiting_.pop_front()) {
            counted_[++last_] = now + counts_for_;
            given.emplace_back(last_, std::move(waiting_.front()));
        }
        if (!waiting_.empty() && !std::exchange(timer_set_, true)) {
            timer_.expires_at(counted_.begin()->second);
            timer_.async_wait([weak = weak_from_this()](const boost::system::error_code&) {
                const auto self = weak.lock();
                if (!self) return;
                std::unique_lock again(self->mutex_);
                self->timer_set_ = false;
                again.unlock();
                self->hand_out(0);
            });
        }
    }
    for (auto& one : given)
        one.second(Turn(this, [weak = weak_from_this(), number = one.first](void*) {
            if (const auto self = weak.lock()) self->hand_out(number);
        }));
}

}  // namespace drover::agent
