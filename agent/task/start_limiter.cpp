// SPDX-License-Identifier: Apache-2.0
#include "agent/task/start_limiter.h"

namespace drover::agent {

void StartLimiter::take(std::function<void(Permit)> on_granted) {
    {
        const std::lock_guard lock(mutex_);
        waiting_.push_back(std::move(on_granted));
    }
    grant(0);
}

void StartLimiter::grant(uint64_t released) {
    std::vector<std::pair<uint64_t, std::function<void(Permit)>>> granted;
    {
        const std::lock_guard lock(mutex_);
        const auto now = std::chrono::steady_clock::now();
        active_.erase(released);
        while (!active_.empty() && active_.begin()->second <= now) active_.erase(active_.begin());
        for (; !waiting_.empty() && active_.size() < limit_; waiting_.pop_front()) {
            active_[++last_] = now + timeout_;
            granted.emplace_back(last_, std::move(waiting_.front()));
        }
        if (!waiting_.empty() && !std::exchange(timer_set_, true)) {
            timer_.expires_at(active_.begin()->second);
            timer_.async_wait([weak = weak_from_this()](const boost::system::error_code&) {
                const auto self = weak.lock();
                if (!self) return;
                std::unique_lock again(self->mutex_);
                self->timer_set_ = false;
                again.unlock();
                self->grant(0);
            });
        }
    }
    for (auto& one : granted)
        one.second(Permit(this, [weak = weak_from_this(), number = one.first](void*) {
            if (const auto self = weak.lock()) self->grant(number);
        }));
}

}  // namespace drover::agent
