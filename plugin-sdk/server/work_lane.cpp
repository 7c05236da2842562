// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <utility>

namespace drover::sdk {

void WorkLane::post(std::function<void()> job, const std::stop_token& skip_queue) {
    std::unique_lock lock(mutex_);
    if (running_ >= limit_) {
        Waiting& waiting = *waiting_.emplace_back(std::make_unique<Waiting>());
        waiting.job = std::move(job);
        waiting.on_stop.emplace(skip_queue, [this, &waiting] {
            if (!waiting.taken.exchange(true)) pool_.post(std::exchange(waiting.job, nullptr));
        });
        return;
    }
    ++running_;
    lock.unlock();
    pool_.post([this, job = std::move(job)]() mutable { run(std::move(job)); });
}

void WorkLane::run(std::function<void()> job) {
    for (;;) {
        if (job) std::exchange(job, nullptr)();
        std::unique_lock lock(mutex_);
        if (waiting_.empty()) {
            --running_;
            return;
        }
        const auto next = std::move(waiting_.front());
        waiting_.pop_front();
        lock.unlock();
        if (!next->taken.exchange(true)) job = std::move(next->job);
    }
}

}  // namespace drover::sdk
