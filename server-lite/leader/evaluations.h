// SPDX-License-Identifier: Apache-2.0
// Evaluations: which ones are to be processed now, and which wait for time or room. Feeds broker/'s three
// queues from the state, and writes what became of those that the queues gave up.
#pragma once
#include <atomic>
#include <functional>
#include <mutex>
#include <vector>

#include "server-lite/broker/batch_queue.h"
#include "server-lite/broker/blocked_evals.h"
#include "server-lite/broker/eval_broker.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class Evaluations final : public Duty {
 public:
    explicit Evaluations(Term& term);
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    void end() override;

    // After the scheduler's configuration has changed: the queues may have been paused or not. `then` is told
    // in any case.
    void config_changed(std::function<void()> then);
    // It has found no room again.
    void block_again(EvalPtr eval);
    void skip(const std::string& eval_id);  // it was over before a worker came to it
    Now now() const;

    EvalBroker broker;
    BlockedEvals blocked;
    BatchQueue batch;

 private:
    struct Dropped {
        std::vector<EvalPtr> superseded, duplicate, undeliverable;
    };
    void restore(const State& state);
    void block(EvalPtr eval, const State& state);
    void release_blocked();  // some may have room now
    void serve_batch(const State& state);
    void attention();
    void rearm();
    void reap(Dropped dropped);
    void unblock_max_plans_later();

    std::atomic<bool> reap_posted_{false}, release_rests_{false}, batch_watched_{false};
    std::mutex rearm_mutex_;
    uint64_t timer_ = 0;
};

}  // namespace drover::server
