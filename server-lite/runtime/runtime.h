// SPDX-License-Identifier: Apache-2.0
// Supplies a server's clocks, randomness and threads, so that tests and simulations can replace them.
// tools/tidy.py checks that other server code does not access them directly.
#pragma once
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

namespace drover::server {

// Runs callbacks at monotonic times, for heartbeats, delayed evaluations and query timeouts. Callbacks must
// be short, and may schedule or cancel timers.
class TimerQueue {
 public:
    virtual ~TimerQueue() = default;
    // Runs `fire` once, at or after `at` (Runtime::mono_now). Returns a nonzero ID.
    virtual uint64_t schedule(int64_t at, std::function<void()> fire) = 0;
    // Does not wait for a callback that is already running.
    virtual void cancel(uint64_t id) = 0;
    virtual void stop() = 0;  // pending timers are dropped
};

// A thread pool for work that must not block the apply thread, the timer thread or the caller.
class WorkPool {
 public:
    virtual ~WorkPool() = default;
    // Returns false, and drops `work`, if the pool is stopping.
    virtual bool post(std::function<void()> work) = 0;
    virtual void stop() = 0;  // runs the queued work, and waits for it
};

class Runtime {
 public:
    virtual ~Runtime() = default;
    virtual int64_t unix_now() = 0;     // wall clock, in ns since the epoch; may jump
    virtual int64_t mono_now() = 0;     // monotonic clock, in ns
    virtual int64_t running_now() = 0;  // like mono_now(), but also advances while the host is suspended
    virtual uint64_t random() = 0;
    virtual std::string new_uuid() = 0;  // cryptographically random
    virtual std::unique_ptr<TimerQueue> timers() = 0;
    virtual std::unique_ptr<WorkPool> pool(unsigned threads) = 0;
    virtual unsigned cores() = 0;

    // Returns a pool for long-running work that calls wait().
    virtual std::unique_ptr<WorkPool> waiting_pool(unsigned threads) { return pool(threads); }
    // wait() blocks until `ready` holds or `limit` ns have passed. It checks `ready` under the lock whenever
    // `changed` is notified.
    static constexpr int64_t kNoLimit = INT64_MAX;
    virtual void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
                      const std::function<bool()>& ready, int64_t limit) {
        if (limit == kNoLimit) return changed.wait(lock, ready);
        changed.wait_for(lock, std::chrono::nanoseconds(limit), ready);
    }
};

// The real clocks, randomness and threads.
Runtime& system_runtime();

}  // namespace drover::server
