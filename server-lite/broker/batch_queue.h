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
    // Adds a blocked evaluation to the queue. If that evaluation was being scheduled, the next job may now
    // proceed. A job has at most one queued evaluation: if it already had one, the redundant one of the two
    // is returned.
    EvalPtr wait(EvalPtr eval, const State& state);
    void remove(const JobId& job);
    // Reports that an evaluation has finished. If the queue was waiting for it, the next job may proceed.
    void finished(const std::string& eval_id);

    void capacity_freed_on(const std::set<std::string>& nodes, uint64_t index);
    void quota_freed(const std::string& quota, uint64_t index);
    void capacity_freed_anywhere(uint64_t index);

    // Delays a newly submitted job's evaluation while a queued job of equal or higher priority is being
    // scheduled, so that the new job cannot take the freed capacity first. Returns true if the evaluation was
    // delayed; next() returns it later.
    bool holds_back(const EvalPtr& arrival);
    // Returns the evaluations to schedule now.
    std::vector<EvalPtr> next(const State& state);
    // Returns the sequence number of the current turn (one queued job's scheduling attempt), or 0 if none is
    // in progress.
    uint64_t turn() const;
    // Ends the scheduling attempt numbered `turn` after a timeout, so that a stuck evaluation cannot stall
    // the queue. Returns the evaluations that holds_back() was delaying.
    std::vector<EvalPtr> expire_turn(uint64_t turn);

    size_t size() const;
    size_t count(const std::function<bool(const model::Evaluation&)>& which) const;
    // Stores the evaluation's queue position and the queue's length in `eval`. Only jobs in namespaces for
    // which `counts` returns true are counted.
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
        // The job is known not to fit into the capacity that was freed up to this log index.
        uint64_t checked_index = 0;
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
    // For each node and each quota, the log index at which it last gained capacity.
    std::map<std::string, uint64_t> nodes_, quotas_;
    uint64_t newest_ = 0;  // index at which capacity was last freed
    // For capacity freed up to this log index, the queue has no record of which nodes gained it. A job that
    // was last checked before this index is therefore always retried.
    uint64_t untracked_until_ = 0;
    // True while some queued jobs have not been checked against the most recently freed capacity.
    bool needs_scan_ = false;
    EvalPtr current_;
    uint64_t turns_ = 0;
    std::vector<EvalPtr> arrivals_;
};

}  // namespace drover::server
