// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <utility>

namespace drover::sdk {

void WorkLane::post(std::function<void()> job) {
    {
        std::lock_guard lock(mutex_);
        if (running_ >= limit_) return waiting_.push_back(std::move(job));
        ++running_;
    }
    pool_.post([this, job = std::move(job)]() mutable { run(std::move(job)); });
}

void WorkLane::run(std::function<void()> job) {
    for (;;) {
        job();
        job = nullptr;
        std::lock_guard lock(mutex_);
        if (waiting_.empty()) {
            --running_;
            return;
        }
        job = std::move(waiting_.front());
        waiting_.pop_front();
    }
}

}  // namespace drover::sdk
