// SPDX-License-Identifier: Apache-2.0
// Runtime: time, chance and threads, as a server is given them from outside: those of this machine, or what a
// test or a simulation makes of them. Nothing else in server-lite asks a clock, rolls a die or starts a
// thread (tools/tidy.py sees to it).
#pragma once
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

namespace drover::server {

// Functions that run at monotonic times: heartbeats, delayed evaluations, the ends of blocking queries. They
// must be short; they may schedule and cancel.
class TimerQueue {
 public:
    virtual ~TimerQueue() = default;
    // Runs `fire` once, at or after `at` (of Runtime::mono_now). The id is never 0.
    virtual uint64_t schedule(int64_t at, std::function<void()> fire) = 0;
    // One that is firing right now is not waited for.
    virtual void cancel(uint64_t id) = 0;
    virtual void stop() = 0;  // pending timers are dropped
};

// A few threads for what must not run on the log's apply thread, the timers' or a caller's.
class WorkPool {
 public:
    virtual ~WorkPool() = default;
    // False when stopping: then `work` was not taken.
    virtual bool post(std::function<void()> work) = 0;
    virtual void stop() = 0;  // what waits is run, then the threads end
};

class Runtime {
 public:
    virtual ~Runtime() = default;
    virtual int64_t unix_now() = 0;     // ns since the epoch; may be set, and jump
    virtual int64_t mono_now() = 0;     // ns of a clock that is never set
    virtual int64_t running_now() = 0;  // the same, but it also counts while the host is suspended
    virtual uint64_t random() = 0;
    virtual std::string new_uuid() = 0;  // nobody can guess it
    virtual std::unique_ptr<TimerQueue> timers() = 0;
    virtual std::unique_ptr<WorkPool> pool(unsigned threads) = 0;
    virtual unsigned cores() = 0;

    // For work that lasts, and calls wait() in between.
    virtual std::unique_ptr<WorkPool> waiting_pool(unsigned threads) { return pool(threads); }
    // Blocks until `ready`, which is asked under the lock whenever `changed` is notified, or until `limit` ns
    // have passed.
    static constexpr int64_t kNoLimit = INT64_MAX;
    virtual void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
                      const std::function<bool()>& ready, int64_t limit) {
        if (limit == kNoLimit) return changed.wait(lock, ready);
        changed.wait_for(lock, std::chrono::nanoseconds(limit), ready);
    }
};

// This machine's.
Runtime& system_runtime();

}  // namespace drover::server
