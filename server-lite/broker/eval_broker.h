// SPDX-License-Identifier: Apache-2.0
// EvalBroker: hands evaluations to workers, at least once each: highest priority first, then who waits longest, one per
// job at a time, with a deadline; given back ones are delivered again later, a few times. Holds nothing that the state
// does not: restored from it when a server becomes leader. Thread-safe; times come with the calls, so tests
// need no clock.
#pragma once
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "server-lite/runtime/runtime.h"
#include "server-lite/state/state.h"

namespace drover::server {

struct BrokerOptions {
    int64_t nack_timeout_ns = 60'000'000'000;
    uint32_t delivery_limit = 3;
    Runtime* runtime = &system_runtime();  // dequeue() waits there
    int64_t first_redelivery_ns = 1'000'000'000;
    int64_t later_redelivery_ns = 20'000'000'000;
};

// The index at which it was last looked at, or came. Those that wait for room are looked at whenever there is some: by
// their first index they would always come before what is new.
inline uint64_t waits_since(const model::Evaluation& eval) {
    return std::max(eval.create_index(), eval.snapshot_index());
}

struct Now {
    int64_t mono = 0, unix = 0;
};

class EvalBroker {
 public:
    struct Delivery {
        EvalPtr eval;
        uint64_t token = 0;
    };
    // A worker that asks for an evaluation.
    struct Consumer {
        std::vector<std::string> types;
        bool remote = false;  // on a follower; served only if no waiting worker of the leader can be
        std::atomic<bool> cancelled = false;
    };
    struct Stats {
        size_t ready = 0, unacked = 0, pending = 0, waiting = 0, failed = 0, cancelable = 0;
    };

    // `attention` is called without the lock when tick() is needed sooner than it was last told, or when
    // there is something to take: the owner re-arms its timer and reaps.
    EvalBroker(BrokerOptions options, std::function<void()> attention);

    void set_enabled(bool enabled);  // false drops everything
    bool enabled() const;
    // A known id is ignored unless it is out for work: then it comes in after its ack. WaitUntil is honoured.
    void enqueue(EvalPtr eval, Now now);
    // Drops an evaluation that waits for its WaitUntil, so that it cannot supersede a live one later.
    void drop_delayed(const std::string& eval_id);
    // Waits for an evaluation of one of the consumer's types. Returns nothing after the timeout, cancel() or
    // stop().
    std::optional<Delivery> dequeue(const Consumer& consumer, int64_t timeout_ns = Runtime::kNoLimit);
    void cancel(Consumer& consumer);
    std::optional<Delivery> try_dequeue(const std::vector<std::string>& types, Now now);
    bool outstanding(const std::string& eval_id, uint64_t token) const;
    // No deadline until extend(): the worker waits for others.
    bool pause(const std::string& eval_id, uint64_t token);
    bool extend(const std::string& eval_id, uint64_t token, Now now);  // restarts the deadline
    bool ack(const std::string& eval_id, uint64_t token, Now now);
    bool nack(const std::string& eval_id, uint64_t token, Now now);
    // Requeues an evaluation whose worker was lost. Unlike nack(), it adds no delay and does not count toward
    // the delivery limit.
    void release(const std::string& eval_id, uint64_t token, Now now);

    // Moves what is due. The next time it is needed, or INT64_MAX.
    int64_t tick(Now now);
    std::vector<EvalPtr> take_failed();      // reached the delivery limit
    std::vector<EvalPtr> take_cancelable();  // superseded by a newer one of the same job
    Stats stats() const;
    void stop();  // ends all dequeue()

 private:
    struct ByUrgency {
        bool operator()(const EvalPtr& a, const EvalPtr& b) const;
    };
    struct Unacked {
        EvalPtr eval;
        uint64_t token;
        int64_t deadline;
    };
    struct Waiter {
        const Consumer& consumer;
        std::condition_variable wake;
    };

    bool has_deliverable(const std::string& type) const;
    Waiter* next_waiter() const;
    void wake_next() const;
    std::optional<Delivery> take(const std::vector<std::string>& types, int64_t mono);
    void enqueue_locked(EvalPtr eval, Now now);
    void release_job(const EvalPtr& eval, Now now);
    void fail_or_delay(const EvalPtr& eval, Now now);
    void announce(std::unique_lock<std::mutex>& lock);
    int64_t next_due() const;

    BrokerOptions options_;
    std::function<void()> attention_;
    mutable std::mutex mutex_;
    // Local waiters, newest first to save a wake-up; then remote ones, oldest first to spread the load.
    std::vector<Waiter*> waiters_;
    bool enabled_ = false, stopped_ = false;
    uint64_t next_token_ = 1;
    int64_t announced_due_ = INT64_MAX;

    std::map<std::string, std::set<EvalPtr, ByUrgency>> ready_;  // by type; no set is empty
    std::map<JobId, std::string> in_flight_;                     // job -> evaluation that is ready or out
    std::map<JobId, std::vector<EvalPtr>> pending_;
    std::unordered_map<std::string, Unacked> unacked_;
    std::unordered_map<std::string, EvalPtr> requeue_;      // after the ack
    std::multimap<int64_t, EvalPtr> delayed_;               // mono time
    std::unordered_map<std::string, uint32_t> deliveries_;  // of tracked evaluations
    std::set<std::string> known_;
    std::vector<EvalPtr> failed_, cancelable_;
};

}  // namespace drover::server
