// SPDX-License-Identifier: Apache-2.0
// The event loop of RaftLog and EtcdLog. State that only this thread touches needs no lock.
#pragma once
#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "server-lite/log/consensus.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class LogThread {
 public:
    using Done = raft::Consensus::Done;
    static constexpr size_t kEventsMax = 100'000;
    static constexpr int64_t kNoDeadline = Runtime::kNoLimit;

    explicit LogThread(Runtime& runtime) : runtime_(runtime), thread_(runtime.waiting_pool(1)) {}
    ~LogThread() { stop(); }

    // Starts the event loop. Each iteration runs the queued events, calls `turn`, and waits for more events.
    // `turn` returns the longest time to wait, in ns. `end` is called once, after stop().
    void start(std::function<int64_t()> turn, std::function<void()> end);
    bool stop();  // false if already stopped

    // Queues `event`, which must call `done`. If the queue is full or the log has failed or stopped, `done`
    // gets an error instead. Thread-safe.
    void request(Done done, std::function<void(Done done)> event);
    // Returns false if `most` events are already queued, or the thread has stopped.
    bool post(std::function<void()> event, size_t most = SIZE_MAX);
    // Like post(), but blocks until fewer than `most` events are queued.
    bool post_blocking(std::function<void()> event, size_t most);
    // Sets `standing.failure` if the thread is stuck, for example on a disk that does not respond.
    void report_stall(raft::Standing& standing) const;

    // Call the following methods only from this event loop, or before start().

    // Marks the log as failed. All later requests fail with `why`, and the event loop no longer calls the
    // `turn` callback that was passed to start().
    void fail(Error why) { failure_ = std::move(why); }
    const std::optional<Error>& failure() const { return failure_; }

 private:
    void run(const std::function<int64_t()>& turn);

    Runtime& runtime_;
    const std::unique_ptr<WorkPool> thread_;
    std::mutex mutex_;
    std::condition_variable wake_, not_full_;
    std::deque<std::function<void()>> events_;
    bool stopping_ = false;
    std::atomic<int64_t> busy_since_ = 0;  // 0 while the thread waits for events
    std::optional<Error> failure_;
};

}  // namespace drover::server
