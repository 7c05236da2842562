// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/server/work_lane.h"

#include <thread>
#include <utility>

namespace drover::sdk {

void WorkerPool::Seat::give(std::function<void()> given) {
    {
        std::lock_guard lock(mutex);
        job = std::move(given);
    }
    wake.notify_one();
}

std::function<void()> WorkerPool::Seat::take(int64_t timeout_ns) {
    std::unique_lock lock(mutex);
    const auto given = [this] { return job != nullptr; };
    if (timeout_ns == 0)
        wake.wait(lock, given);
    else
        wake.wait_for(lock, std::chrono::nanoseconds(timeout_ns), given);
    return std::exchange(job, nullptr);
}

WorkerPool::~WorkerPool() {
    std::unique_lock lock(mutex_);
    closing_ = true;
    for (const auto& seat : resting_) seat->give([] {});
    resting_.clear();
    gone_.wait(lock, [this] { return threads_ == 0; });
}

void WorkerPool::post(std::function<void()> job) {
    std::unique_lock lock(mutex_);
    if (!resting_.empty()) {
        const std::shared_ptr<Seat> seat = std::move(resting_.back());
        resting_.pop_back();
        lock.unlock();
        return seat->give(std::move(job));
    }
    jobs_.push_back(std::move(job));
    if (threads_ >= threads_max_) return;
    ++threads_;
    lock.unlock();
    std::thread([this] { run(); }).detach();
}

size_t WorkerPool::threads() const {
    std::lock_guard lock(mutex_);
    return threads_;
}

std::function<void()> WorkerPool::rest(const std::shared_ptr<Seat>& seat) {
    if (auto job = seat->take(idle_ns_)) return job;
    {
        std::lock_guard lock(mutex_);
        if (std::erase(resting_, seat) != 0) return nullptr;
    }
    return seat->take(0);  // post() has chosen this seat and is about to give
}

void WorkerPool::run() {
    const auto seat = std::make_shared<Seat>();
    std::unique_lock lock(mutex_);
    while (!jobs_.empty() || !closing_) {
        std::function<void()> job;
        if (jobs_.empty()) {
            resting_.push_back(seat);
            lock.unlock();
            job = rest(seat);
        } else {
            job = std::move(jobs_.front());
            jobs_.pop_front();
            lock.unlock();
        }
        const bool idle = job == nullptr;
        if (!idle) job();
        job = nullptr;  // what it holds goes before the lock comes back
        lock.lock();
        if (idle && jobs_.empty()) break;
    }
    // Jobs that come meanwhile get other threads.
    if (threads_ == 1 && when_idle_ && !closing_) {
        lock.unlock();
        when_idle_();
        lock.lock();
    }
    --threads_;
    gone_.notify_all();
}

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
