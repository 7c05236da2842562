// SPDX-License-Identifier: Apache-2.0
// PlanApplier: the one place where plans meet. All plans that wait are checked one after the other, each on
// the state as the ones before it will leave it, and go into the log together: one disk write for many plans.
// It has no thread: of the workers that wait for their plans, one does it for all.
#pragma once
#include <condition_variable>
#include <mutex>
#include <optional>
#include <vector>

#include "proto/raft/command.pb.h"
#include "server-lite/broker/plan_queue.h"
#include "server-lite/broker/rejection_tracker.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

struct PlanResult {
    bool full = true;       // everything asked for is done (and the plan's final evaluations are written)
    bool progress = false;  // something was done
    int refused = 0;        // of its placements
};

class PlanApplier final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;
    void end() override;  // what waits is answered with Cancelled

    // Blocks until the plan is applied here, or refused.
    Result<PlanResult> submit(cmd::Plan plan);
    size_t depth() const;

 private:
    struct Pending {
        cmd::Plan plan;
        std::optional<Result<PlanResult>> result;
    };
    void apply(const std::vector<Pending*>& batch);
    void answer(Pending& pending, Result<PlanResult> result);

    mutable std::mutex mutex_;
    std::condition_variable changed_;
    PlanQueue<Pending*> queue_;
    size_t unanswered_ = 0;  // of the batch that is under way
    bool over_ = false;
    std::optional<RejectionTracker> rejections_;  // with plan_rejection_tracker; of whoever applies a batch
};

}  // namespace drover::server
