// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/plan_applier.h"

#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "server-lite/broker/plan_check.h"
#include "server-lite/fsm/apply.h"

namespace drover::server {
namespace {
constexpr size_t kBatchMax = 256;
}

void PlanApplier::begin(const State&) {
    if (const auto& tracker = replica_.config.plan_rejection_tracker(); tracker.enabled())
        rejections_.emplace(tracker.node_threshold(), tracker.node_window());
}

Result<PlanResult> PlanApplier::submit(cmd::Plan plan) {
    const int64_t priority = plan.priority();
    Pending mine{std::move(plan), {}};
    std::unique_lock lock(mutex_);
    if (ended_) return Error(Code::Cancelled, "plan queue is disabled");
    queue_.add(priority, &mine);
    // A rejected plan waits for its whole batch. Until that is applied, a retry would see the same state.
    const auto is_answered = [&] {
        return mine.result && (ended_ || !*mine.result || (*mine.result)->full || mine.batch != batches_);
    };
    for (;;) {
        replica_.runtime.wait(
            changed_, lock, [&] { return is_answered() || in_flight_ == 0; }, Runtime::kNoLimit);
        if (mine.result) return std::move(*mine.result);
        // No batch is in flight and this plan is still queued, so this worker applies the next batch.
        const auto batch = queue_.take(kBatchMax);
        in_flight_ = batch.size();
        ++batches_;
        lock.unlock();
        apply(batch);
        lock.lock();
    }
}

void PlanApplier::complete(Pending& pending, Result<PlanResult> result) {
    std::lock_guard lock(mutex_);
    pending.result = std::move(result);
    pending.batch = batches_;
    --in_flight_;
    changed_.notify_all();
}

size_t PlanApplier::depth() const {
    std::lock_guard lock(mutex_);
    return queue_.size();
}

// Checks and proposes a batch of plans. A batch starts only after the previous one is applied, so the state
// snapshot includes all earlier plans. A Pending must not be used after complete(), because its worker then
// destroys it.
void PlanApplier::apply(const std::vector<Pending*>& batch) {
    State working = *replica_.store.snapshot();
    for (auto* pending : batch) {
        const int64_t began = replica_.runtime.mono_now();
        const int requested = pending->plan.placements_size();
        auto checked = check_plan(working, std::move(pending->plan));
        const int64_t checked_at = replica_.runtime.mono_now();
        metrics_.observe(ServerMetrics::Timer::PlanEvaluate, checked_at - began);
        metrics_.add(ServerMetrics::Count::NodesRejected, checked.refused.size());
        for (const auto& [node, reason] : checked.refused)
            log::debug("server.planner", "plan for node rejected",
                       {{"node_id", node}, {"reason", reason}, {"eval_id", checked.accepted.eval_id()}});
        if (rejections_)
            for (auto& mark : rejections_->count(working, checked, replica_.runtime.unix_now())) {
                log::warn("server.planner", mark.node_eligibility().event().message(),
                          {{"node_id", mark.node_eligibility().node_id()}});
                term_.propose_quietly(std::move(mark), "mark a node as ineligible");
            }
        const PlanResult result{checked.full(), !checked.empty(),
                                requested - checked.accepted.placements_size()};
        if (checked.empty()) {
            complete(*pending, result);
            continue;
        }
        cmd::Command command, ahead;
        command.set_time(replica_.runtime.unix_now());
        *command.mutable_plan() = std::move(checked.accepted);
        const bool last = pending == batch.back();
        if (!last) ahead = command;
        term_.propose(std::move(command), [this, pending, result, checked_at](Result<uint64_t> index) {
            if (index) metrics_.since(ServerMetrics::Timer::PlanApply, checked_at);
            complete(*pending,
                     index ? Result<PlanResult>(result) : Result<PlanResult>(std::move(index).error()));
        });
        if (last) break;
        Changes ignored;
        // Apply the plan to the working copy, against which the next plan is checked. A plan command cannot
        // fail.
        (void)apply_command(working, working.index + 1, std::move(ahead), ignored);
    }
}

void PlanApplier::end() {
    std::lock_guard lock(mutex_);
    ended_ = true;
    for (auto* pending : queue_.take(queue_.size()))
        pending->result = Error(Code::Cancelled, "plan queue is disabled");
    changed_.notify_all();
}

}  // namespace drover::server
