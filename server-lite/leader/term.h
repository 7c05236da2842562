// SPDX-License-Identifier: Apache-2.0
// One period of leadership. Leader duties schedule work and propose commands through it, so that when
// leadership is lost, their timers and queued work are dropped and their proposals are rejected.
#pragma once
#include <atomic>
#include <functional>
#include <memory>

#include "server-lite/replica/replica.h"
#include "server-lite/runtime/suspend_detector.h"

namespace drover::server {

class Term : public std::enable_shared_from_this<Term> {
 public:
    const Replica& replica() const { return replica_; }
    uint64_t number() const { return number_; }

    // The following methods are thread-safe. The leader's components stay alive while a callback passed to
    // these methods runs, so a component may capture its `this` pointer.

    // Runs `work` on the worker pool, unless the term has ended by then.
    void post(std::function<void()> work);
    // Like post(), but after `delay` ns. Returns a non-zero timer ID.
    uint64_t after(int64_t delay, std::function<void()> work);
    void cancel(uint64_t timer) { replica_.timers.cancel(timer); }
    // Appends `command` to the log, provided that this leadership term is still current. Otherwise `done`
    // receives Cancelled.
    void propose(cmd::Command command, raft::Consensus::Done done);
    // Like propose(), but has no callback. A failure is logged and otherwise ignored.
    void propose_quietly(cmd::Command command, std::string_view what);
    // Proposes a command, for callers that have no other way to retry it. One second after a failure, runs
    // `again` on the worker pool; `again` should rebuild the command from the current state.
    void propose_with_retry(cmd::Command command, std::string_view what, std::function<void()> again);

    // Returns the Unix time since which this server has led without a suspension or a clock step. Times that
    // were stored before may come from a different clock.
    int64_t steady_since() const;
    // Returns true while the followers contradict this server's clock, or have had no time to do so.
    virtual bool clock_in_doubt() const = 0;
    // Returns true if the clock is not in doubt, and was not stepped within kClockSettleNs. Only then may
    // anything be deleted or replaced because of its age.
    bool clock_is_settled() const;
    static constexpr int64_t kClockSettleNs = kHour;

 protected:
    Term(Replica& replica, uint64_t number, SuspendDetector& awake)
        : replica_(replica), awake_(awake), number_(number), restored_(replica.store.snapshot()->restored) {}
    ~Term() = default;
    void mark_ended() { ended_ = true; }

 private:
    bool has_ended() const;

    Replica& replica_;
    SuspendDetector& awake_;
    const int64_t awake_at_election_ = awake_.since(), elected_at_ = replica_.runtime.unix_now();
    const uint64_t number_;
    // The value of State::restored (the index of the last snapshot restore) when the term began. The FSM
    // rejects this term's proposals if another snapshot has been restored since.
    const uint64_t restored_;
    std::atomic<bool> ended_{false};
};

}  // namespace drover::server
