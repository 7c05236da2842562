// SPDX-License-Identifier: Apache-2.0
// Validates and commits the scheduler's plans. Queued plans are checked in order, each against the state that
// the previous ones will produce, and proposed together to share one disk write. There is no dedicated
// thread: one of the waiting workers processes the batch.
#pragma once
#include <condition_variable>
#include <mutex>
#include <optional>
#include <vector>

#include "server-lite/broker/plan_queue.h"
#include "server-lite/broker/rejection_tracker.h"
#include "server-lite/leader/duty.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

struct PlanResult {
    bool full = true;       // the whole plan was committed, including its evaluation updates
    bool progress = false;  // at least part of the plan was committed
    int refused = 0;        // number of rejected placements
};

class PlanApplier final : public Duty {
 public:
    PlanApplier(Term& term, ServerMetrics& metrics) : Duty(term), metrics_(metrics) {}
    void begin(const State& state) override;
    void end() override;  // fails queued plans with Cancelled

    // Blocks until the plan is applied locally or rejected.
    Result<PlanResult> submit(cmd::Plan plan);
    size_t depth() const;

 private:
    struct Pending {
        cmd::Plan plan;
        std::optional<Result<PlanResult>> result;
        uint64_t batch = 0;  // the number of the batch that gave the result
    };
    void apply(const std::vector<Pending*>& batch);
    void complete(Pending& pending, Result<PlanResult> result);

    ServerMetrics& metrics_;
    mutable std::mutex mutex_;
    std::condition_variable changed_;
    PlanQueue<Pending*> queue_;
    size_t in_flight_ = 0;  // plans of the current batch that have no result yet
    uint64_t batches_ = 0;  // that have begun
    bool ended_ = false;
    // Set if plan_rejection_tracker is enabled; used only in apply().
    std::optional<RejectionTracker> rejections_;
};

}  // namespace drover::server
