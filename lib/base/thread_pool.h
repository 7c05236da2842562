// SPDX-License-Identifier: Apache-2.0
// A thread pool for blocking jobs. Threads start on demand and exit when idle, so an idle process has none.
// Jobs beyond the thread limit wait in FIFO order. Thread-safe.
#pragma once
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

namespace drover {

class ThreadPool {
 public:
    using Job = std::function<void()>;
    struct Options {
        size_t threads_max = 1;
        std::optional<size_t> queue_max = {};  // jobs that may wait for a thread; unbounded if unset
        int64_t idle_ns = 10'000'000'000;      // a thread exits after this idle time; 0 means never
        // Called by the pool's last thread before it exits for lack of work. Not called during stop().
        Job on_idle = {};
    };

    explicit ThreadPool(Options options) : options_(std::move(options)) {}
    ~ThreadPool() { stop(); }

    // Queues a job, which must not throw. Returns false if the queue is full or stop() was called. If the
    // pool has no thread and cannot start one, post() returns false when `queue_max` is set, and throws
    // otherwise.
    bool post(Job job);

    // Refuses new jobs and waits for all threads. May be called repeatedly, but not from a job.
    enum class Queued { Run, Drop };
    void stop(Queued queued = Queued::Run);

    size_t threads() const;

 private:
    class Mailbox;
    void work(std::list<std::thread>::iterator self);
    Job next_job(std::unique_lock<std::mutex>& lock, const std::shared_ptr<Mailbox>& mailbox);

    const Options options_;
    mutable std::mutex mutex_;
    std::condition_variable exited_;
    std::deque<Job> queue_;
    // The mailboxes of idle threads, used as a stack: the most recently active thread gets the next job while
    // its caches are warm, and surplus threads stay idle until they time out.
    std::vector<std::shared_ptr<Mailbox>> idle_;
    std::list<std::thread> threads_;
    std::thread last_exited_;  // joined by the next thread that exits, or by stop()
    size_t unfinished_ = 0;    // jobs that are queued or running
    bool stopping_ = false;
};

}  // namespace drover
