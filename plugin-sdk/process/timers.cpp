// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/timers.h"

#include <algorithm>

namespace drover::sdk {

std::chrono::steady_clock::time_point steady_after(int64_t delay_ns) {
    constexpr std::chrono::nanoseconds kLongest = std::chrono::years(100);
    return std::chrono::steady_clock::now() + std::min(std::chrono::nanoseconds(delay_ns), kLongest);
}

Timers::Id Timers::add(int64_t delay_ns, std::function<void()> function) {
    const std::lock_guard lock(mutex_);
    const Id id(steady_after(delay_ns), ++added_);
    if (stopped_) return id;
    const auto entry = pending_.emplace(id, std::move(function)).first;
    if (!running_)
        running_ = thread_.post([this] { run(); });
    else if (entry == pending_.begin())
        changed_.notify_one();
    return id;
}

void Timers::cancel(const Id& id) {
    const std::lock_guard lock(mutex_);
    pending_.erase(id);
    if (pending_.empty()) changed_.notify_one();
}

void Timers::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
        pending_.clear();
        changed_.notify_one();
    }
    thread_.stop();
}

void Timers::run() {
    std::unique_lock lock(mutex_);
    while (!pending_.empty()) {
        if (const auto due = pending_.begin()->first.first; due > std::chrono::steady_clock::now()) {
            changed_.wait_until(lock, due);
            continue;
        }
        const auto timer = pending_.extract(pending_.begin());
        lock.unlock();
        timer.mapped()();
        lock.lock();
    }
    running_ = false;
}

}  // namespace drover::sdk
