// SPDX-License-Identifier: Apache-2.0
// Feeds evaluations from the state into the broker, the blocked evaluation tracker and the batch queue. Marks
// the evaluations that those queues drop as canceled or failed.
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

    // Pauses or resumes the queues after a scheduler configuration change. Always calls `then`.
    void config_changed(std::function<void()> then);
    // Returns a blocked evaluation to its queue after a retry that again found no capacity.
    void block_again(EvalPtr eval);
    void skip(const std::string& eval_id);  // drops an evaluation that is already terminal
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
    void release_blocked();  // requeues blocked evaluations that may fit now
    void serve_batch(const State& state);
    void on_queue_event();
    void rearm();
    void reap(Dropped dropped);
    void retry_blocked_later();

    std::atomic<bool> reap_posted_{false}, release_throttled_{false}, batch_watched_{false};
    std::mutex rearm_mutex_;
    uint64_t timer_ = 0;
};

}  // namespace drover::server
