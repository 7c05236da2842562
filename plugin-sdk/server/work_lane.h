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
#include <set>
#include <stop_token>
#include <string>

#include "base/thread_pool.h"

namespace drover::sdk {

// Runs at most `limit` jobs at a time on a shared pool. Further jobs wait in FIFO order without occupying a
// thread.
class WorkLane {
 public:
    WorkLane(ThreadPool& pool, size_t limit) : pool_(pool), limit_(limit) {}

    // Queues a job. Thread-safe. The WorkLane must outlive its jobs. If `skip_queue` is stopped, the job runs
    // at once and beyond the limit, so it must then return quickly.
    //
    // Jobs with the same `resource` may hang together. They get a quarter of the limit, all such jobs get
    // three quarters, and other jobs pass those that wait.
    void post(std::function<void()> job, const std::stop_token& skip_queue = {},
              const std::string& resource = "");

 private:
    struct Waiting {
        std::function<void()> job;
        std::string resource;
        std::atomic<bool> taken = false;
        std::optional<std::stop_callback<std::function<void()>>> on_stop;
    };

    bool has_room_for(const std::string& resource) const;
    void run(std::function<void()> job, std::string resource);

    ThreadPool& pool_;
    const size_t limit_;
    std::mutex mutex_;
    std::deque<std::unique_ptr<Waiting>> waiting_;
    std::multiset<std::string> running_;  // by resource
};

}  // namespace drover::sdk
