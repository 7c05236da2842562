// SPDX-License-Identifier: Apache-2.0
// Threads for calls that block: as many as there are jobs, up to a limit, and none when there is nothing to do (an idle
// plugin has no thread of it). Used by the services; jobs beyond the limit wait in order. The thread that has rested
// least gets the next job: its stack and memory are warm, and those that are not needed end.
#pragma once
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

namespace drover::sdk {

class WorkerPool {
 public:
    // `when_idle`: called by the last thread at its end; no other call of it runs at the same time.
    explicit WorkerPool(size_t threads_max, int64_t idle_ns = 5'000'000'000, std::function<void()> when_idle = nullptr)
        : threads_max_(threads_max), idle_ns_(idle_ns), when_idle_(std::move(when_idle)) {}
    ~WorkerPool();  // runs what is queued, waits for all

    // Any thread. A job must not throw.
    void post(std::function<void()> job);
    size_t threads() const;

 private:
    // Where a thread without a job waits for one. With a lock of its own: who is woken must not stand in the way of
    // the others.
    struct Seat {
        std::mutex mutex;
        std::condition_variable wake;
        std::function<void()> job;

        void give(std::function<void()> given);
        std::function<void()> take(int64_t timeout_ns);  // 0: none; empty: no job came in time
    };

    void run();
    std::function<void()> rest(const std::shared_ptr<Seat>& seat);  // empty: no job came in idle_ns

    const size_t threads_max_;
    const int64_t idle_ns_;
    const std::function<void()> when_idle_;
    mutable std::mutex mutex_;
    std::condition_variable gone_;
    std::deque<std::function<void()>> jobs_;
    std::vector<std::shared_ptr<Seat>> resting_;  // the last one has rested least
    size_t threads_ = 0;
    bool closing_ = false;
};

// Jobs of one kind, of which so many run at a time; the others wait in order, without a thread.
class WorkLane {
 public:
    WorkLane(WorkerPool& pool, size_t limit) : pool_(pool), limit_(limit) {}

    // Any thread. The lane must outlive its jobs.
    void post(std::function<void()> job);

 private:
    void run(std::function<void()> job);

    WorkerPool& pool_;
    const size_t limit_;
    std::mutex mutex_;
    std::deque<std::function<void()>> waiting_;
    size_t running_ = 0;
};

}  // namespace drover::sdk
