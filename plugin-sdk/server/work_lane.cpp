// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <algorithm>
#include <utility>

namespace drover::sdk {

void WorkLane::post(std::function<void()> job, const std::stop_token& skip_queue,
                    const std::string& resource) {
    std::unique_lock lock(mutex_);
    if (running_.size() >= limit_ || !has_room_for(resource)) {
        Waiting& waiting = *waiting_.emplace_back(std::make_unique<Waiting>());
        waiting.job = std::move(job);
        waiting.resource = resource;
        waiting.on_stop.emplace(skip_queue, [this, &waiting] {
            if (!waiting.taken.exchange(true)) pool_.post(std::exchange(waiting.job, nullptr));
        });
        return;
    }
    running_.insert(resource);
    lock.unlock();
    pool_.post([this, resource, job = std::move(job)]() mutable { run(std::move(job), resource); });
}

bool WorkLane::has_room_for(const std::string& resource) const {
    return resource.empty() || (running_.count(resource) < std::max<size_t>(1, limit_ / 4) &&
                                running_.size() - running_.count("") < limit_ - limit_ / 4);
}

void WorkLane::run(std::function<void()> job, std::string resource) {
    for (;;) {
        if (job) std::exchange(job, nullptr)();
        std::unique_lock lock(mutex_);
        running_.erase(running_.find(resource));
        const auto found =
            std::ranges::find_if(waiting_, [&](const auto& one) { return has_room_for(one->resource); });
        if (found == waiting_.end()) return;
        const auto next = std::move(*found);
        waiting_.erase(found);
        running_.insert(resource = next->resource);
        lock.unlock();
        if (!next->taken.exchange(true)) job = std::move(next->job);
    }
}

}  // namespace drover::sdk
