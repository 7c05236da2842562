// SPDX-License-Identifier: Apache-2.0
// LogThread: the one thread on which a log lives, RaftLog as EtcdLog, and what others ask of it. What belongs
// to that thread needs no lock.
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
    static constexpr int64_t kNoHurry = Runtime::kNoLimit;

    explicit LogThread(Runtime& runtime) : runtime_(runtime), thread_(runtime.waiting_pool(1)) {}
    ~LogThread() { stop(); }

    // From now on the thread runs the events that have come, then `turn`, and waits for more; but no longer
    // than `turn` has said (ns). After stop() it runs `end`, and that is all.
    void start(std::function<int64_t()> turn, std::function<void()> end);
    bool stop();  // false: it was already

    // Any thread. `event` answers; when too many wait, or the log has given up, somebody else does.
    void ask(Done done, std::function<void(Done done)> event);
    // False: `most` events wait already, or the thread has ended.
    bool post(std::function<void()> event, size_t most = SIZE_MAX);
    // Waits until fewer are there.
    bool post_slowly(std::function<void()> event, size_t most);
    // Sets `standing.failure` if the thread is stuck, for example on a disk that does not respond.
    void report_stall(raft::Standing& standing) const;

    // --- the thread's own, or before it begins

    // From now on each question gets this answer, and `turn` is not called any more.
    void give_up(Error why) { gave_up_ = std::move(why); }
    const std::optional<Error>& gave_up() const { return gave_up_; }

 private:
    void run(const std::function<int64_t()>& turn);

    Runtime& runtime_;
    const std::unique_ptr<WorkPool> thread_;
    std::mutex mutex_;
    std::condition_variable wake_, room_;
    std::deque<std::function<void()>> events_;
    bool stopping_ = false;
    std::atomic<int64_t> busy_since_ = 0;  // 0 while the thread waits for events
    std::optional<Error> gave_up_;
};

}  // namespace drover::server
