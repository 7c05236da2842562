// SPDX-License-Identifier: Apache-2.0
// Limits how many jobs of one kind run on a ThreadPool at a time.
#pragma once
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>

#include "base/thread_pool.h"

namespace drover::sdk {

// Runs at most `limit` jobs at a time on a shared pool. Further jobs wait in FIFO order without occupying a
// thread.
class WorkLane {
 public:
    WorkLane(ThreadPool& pool, size_t limit) : pool_(pool), limit_(limit) {}

    // Queues a job. Thread-safe. The WorkLane must outlive its jobs.
    void post(std::function<void()> job);

 private:
    void run(std::function<void()> job);

    ThreadPool& pool_;
    const size_t limit_;
    std::mutex mutex_;
    std::deque<std::function<void()>> waiting_;
    size_t running_ = 0;
};

}  // namespace drover::sdk
