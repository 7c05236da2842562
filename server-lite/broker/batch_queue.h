// SPDX-License-Identifier: Apache-2.0
// Queues batch jobs that wait for capacity, by priority and then by submission order. When capacity is freed,
// the first job that might fit gets a turn with the scheduler, one job at a time. A later job therefore gets
// capacity only if no earlier one can use it, and each waiting job costs just one comparison. Thread-safe,
// and can be rebuilt from the state.
#pragma once
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

class BatchQueue {
 public:
    // Whether this blocked evaluation belongs in this queue rather than in BlockedEvals.
    static bool takes(const model::Evaluation& eval);

    void clear();
    // Enqueues the evaluation. If it was the one being scheduled, the next job may take its turn. If its job
    // already has an evaluation queued, returns whichever of the two is redundant.
    EvalPtr wait(EvalPtr eval, const State& state);
    void remove(const JobId& job);
    // if this evaluation was being scheduled, lets the next job proceed
    void finished(const std::string& eval_id);

    void capacity_freed_on(const std::set<std::string>& nodes, uint64_t index);
    void quota_freed(const std::string& quota, uint64_t index);
    void capacity_freed_anywhere(uint64_t index);

    // Holds a newly submitted job while freed capacity is offered to the queue, so that it cannot jump ahead.
    // Returns true if it is held; next() releases it.
    bool holds_back(const EvalPtr& arrival);
    // Returns the evaluations to schedule now.
    std::vector<EvalPtr> next(const State& state);
    // Returns the sequence number of the current turn (one queued job's scheduling attempt), or 0 if none is
    // in progress.
    uint64_t turn() const;
    // Handles a timeout: ends `turn` if it is still in progress, since its evaluation may be stuck. Returns
    // the evaluations that holds_back() was holding.
    std::vector<EvalPtr> expire_turn(uint64_t turn);

    size_t size() const;
    size_t count(const std::function<bool(const model::Evaluation&)>& which) const;
    // Sets the evaluation's queue position and length, counting only namespaces that `counts` accepts.
    void set_queue_position(model::Evaluation& eval,
                            const std::function<bool(const std::string&)>& counts) const;

 private:
    using Rank = std::tuple<int64_t, uint64_t, JobId>;
    struct Amounts {
        model::Comparable plain;
        int64_t devices = 0;
    };
    struct Waiting {
        EvalPtr eval;
        uint64_t checked_index = 0;  // capacity freed up to this index was not enough
        // The resources that each unplaced task group needs. If empty, any freed capacity may help.
        std::vector<Amounts> needs;
    };
    struct FreeCapacity {
        NodePtr node;
        Amounts free;
        uint64_t index = 0;
    };
    static Rank rank_of(const model::Evaluation& eval);
    static std::vector<Amounts> needs_of(const model::Evaluation& eval, const State& state);
    std::vector<FreeCapacity> free_capacity(const State& state) const;
    bool might_fit(const Waiting& waiting, const std::vector<FreeCapacity>& freed) const;
    void drop(const JobId& job);

    mutable std::mutex mutex_;
    std::map<Rank, Waiting> queue_;
    std::map<JobId, Rank> ranks_;
    std::map<std::string, uint64_t> nodes_, quotas_;  // the index at which each last gained capacity
    uint64_t newest_ = 0;                             // index at which capacity was last freed
    // It is unknown which nodes gained capacity up to this index, so a job last checked before it is always
    // retried.
    uint64_t untracked_until_ = 0;
    bool needs_scan_ = false;  // some jobs have not been checked against the newest capacity
    EvalPtr current_;
    uint64_t turns_ = 0;
    std::vector<EvalPtr> arrivals_;
};

}  // namespace drover::server
