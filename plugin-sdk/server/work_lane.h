// SPDX-License-Identifier: Apache-2.0
// Limits how many jobs of one kind run on a ThreadPool at a time.
#pragma once
#include <atomic>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>

#include "base/thread_pool.h"

namespace drover::sdk {

// Runs at most `limit` jobs at a time on a shared pool. Further jobs wait in FIFO order without occupying a
// thread.
class WorkLane {
 public:
    WorkLane(ThreadPool& pool, size_t limit) : pool_(pool), limit_(limit) {}

    // Queues a job. Thread-safe. The WorkLane must outlive its jobs. If `skip_queue` is stopped, the job runs
    // at once and beyond the limit, so it must then return quickly.
    void post(std::function<void()> job, const std::stop_token& skip_queue = {});

 private:
    struct Waiting {
        std::function<void()> job;
        std::atomic<bool> taken = false;
        std::optional<std::stop_callback<std::function<void()>>> on_stop;
    };

    void run(std::function<void()> job);

    ThreadPool& pool_;
    const size_t limit_;
    std::mutex mutex_;
    std::deque<std::unique_ptr<Waiting>> waiting_;
    size_t running_ = 0;
};

}  // namespace drover::sdk
