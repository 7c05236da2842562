// SPDX-License-Identifier: Apache-2.0
// The jobs in the batch queue, by rank, and the one that has the turn. Not thread-safe. Times are Unix ns.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "model/status.h"
#include "server-lite/broker/covered_jobs.h"
#include "server-lite/broker/queue_order.h"
#include "server-lite/scheduler/hardware/amounts.h"

namespace drover::server {

inline JobId queued_job_id(const model::Evaluation& eval) {
    return {eval.namespace_(), eval.job_id()};
}

inline bool is_service_eval(const model::Evaluation& eval) {
    return eval.type() == model::kJobTypeService;
}

struct WaitingJob : QueueEntry {
    JobPtr job;
    uint64_t checked = 0;  // the job does not fit into the capacity freed up to this epoch
    // The resources that each unplaced task group needs. If empty, any freed capacity may help.
    std::vector<Amounts> needs;
    int64_t time_limit = 0;
    bool quota_alone = false;    // it waits only for its quota
    bool postponed = false;      // it fitted in its last attempt, but had to let other jobs go first
    uint64_t request = 0;        // see CoveredJobs
    int64_t claim_again_at = 0;  // whether or not capacity is freed
    size_t lane = 0;             // identifies its namespace, node pool and job type
    uint64_t basis = 0;          // a digest of the state that the forecast depends on
    uint64_t nodes_index = 0;    // of the node table when the forecast was made
};

// One waiting job's attempt with the scheduler.
struct QueueTurn {
    WaitingJob waiting;
    bool wants_forecast = false;
    bool claims = false;          // it has the turn because a guarantee covers it
    int64_t allocations_max = 0;  // 0: no limit
};

class WaitingJobs {
 public:
    // Lacks the job that has the turn. Only the values may be changed.
    std::map<QueueRank, WaitingJob>& ranked() { return queue_; }
    const std::map<QueueRank, WaitingJob>& ranked() const { return queue_; }
    bool is_ranked(const JobId& job) const { return ranks_.contains(job); }
    QueueOrder& order() { return order_; }
    WaitingJob* find(const JobId& job);
    bool is_covered(const WaitingJob& waiting, const State& state);

    WaitingJob& insert(WaitingJob waiting);
    void erase(const JobId& job);
    void clear();
    // Returns true if the order may have changed. `renewed` has then seen each job, and whether it moved.
    bool reorder(const State& state, int64_t now, const std::function<void(WaitingJob&, bool)>& renewed);

    QueueTurn* turn() { return current_ ? &*current_ : nullptr; }
    const QueueTurn* turn() const { return current_ ? &*current_ : nullptr; }
    bool has_turn(const std::string& eval_id) const {
        return current_ && current_->waiting.eval->id() == eval_id;
    }
    QueueTurn& begin_turn(WaitingJob& waiting);
    void end_turn() { current_.reset(); }

    // See BatchQueue.
    std::vector<QueueEntry> entries(const State& state, const EvalPtr& planned, int64_t now) const;
    void set_queue_position(model::Evaluation& eval, const std::function<bool(const std::string&)>& counts);

 private:
    std::map<QueueRank, WaitingJob> queue_;
    std::map<JobId, QueueRank> ranks_;
    std::optional<QueueTurn> current_;
    QueueOrder order_;
    CoveredJobs covered_;
};

}  // namespace drover::server
