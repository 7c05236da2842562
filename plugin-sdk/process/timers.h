// SPDX-License-Identifier: Apache-2.0
// Runs short functions after a delay, on a thread that exists only while timers are pending.
#pragma once
#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <utility>

#include "base/thread_pool.h"

namespace drover::sdk {

// Returns the time that is `delay_ns` from now. Limits the delay, so that the result cannot overflow.
std::chrono::steady_clock::time_point steady_after(int64_t delay_ns);

// Thread-safe.
class Timers {
 public:
    using Id = std::pair<std::chrono::steady_clock::time_point, uint64_t>;

    ~Timers() { stop(); }

    // `function` must not block or throw.
    Id add(int64_t delay_ns, std::function<void()> function);
    // Does nothing if the function has already begun to run.
    void cancel(const Id& id);
    // Drops all present and future timers, and waits for the one that is running.
    void stop();

 private:
    void run();

    std::mutex mutex_;
    std::condition_variable changed_;
    std::map<Id, std::function<void()>> pending_;
    uint64_t added_ = 0;
    bool running_ = false, stopped_ = false;
    ThreadPool thread_{{.threads_max = 1}};
};

}  // namespace drover::sdk
