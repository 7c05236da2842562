// SPDX-License-Identifier: Apache-2.0
// Queues the batch jobs and GPU services that wait for capacity (docs/jobs/batch-queue.md). When capacity is
// freed, the first job that might fit gets a turn with the scheduler, one job at a time, so most waiting jobs
// cost one comparison. Jobs that a guarantee covers get their turns before all others, because they would
// evict a borrower that took the capacity.
// The first jobs also get turns in which the scheduler forecasts their start. The queue keeps these forecasts
// as reservations, and sends them along with every later job's evaluation, whichever server schedules it.
// Thread-safe, and can be rebuilt from the state. Times are Unix ns.
#pragma once
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "base/clock.h"
#include "server-lite/broker/covered_jobs.h"
#include "server-lite/broker/freed_capacity.h"
#include "server-lite/broker/queue_order.h"
#include "server-lite/broker/reservation_precedence.h"

namespace drover::server {

class BatchQueue {
 public:
    // While jobs wait, next() should be called at least this often, to age jobs and renew forecasts.
    static constexpr int64_t kReviewIntervalNs = 2 * kSecond;

    // Whether this blocked evaluation belongs in this queue rather than in BlockedEvals.
    static bool takes(const model::Evaluation& eval, const State& state);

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

    // Delays a newly submitted batch job's evaluation while a queued job that precedes it is being scheduled,
    // so that the new job cannot take the freed capacity first. A sysbatch job waits only for covered jobs.
    // Returns true if the evaluation was delayed; next() returns it later.
    bool holds_back(const EvalPtr& arrival);
    // Returns the evaluations to schedule now.
    std::vector<EvalPtr> next(const State& state, int64_t now);
    // Returns what the scheduler must know about the queue. Call it before each scheduler run takes its
    // snapshot.
    model::QueueContext context_for(const model::Evaluation& eval, const State& state, int64_t now);
    model::QueueContext dry_run_context(const model::Evaluation& eval, const State& state);
    std::vector<std::shared_ptr<const model::Forecast>> reservations();
    // Stores the forecast that a scheduler run produced. Call it before wait().
    void set_forecast(model::Forecast forecast);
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
    void set_queue_position(model::Evaluation& eval, const std::function<bool(const std::string&)>& counts);

    // Returns the queue in order. With `planned`, shows it as if that evaluation were blocked too.
    std::vector<QueueEntry> entries(const State& state, const EvalPtr& planned = nullptr) const;

 private:
    struct Waiting : QueueEntry {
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
    struct Turn {
        Waiting waiting;
        bool wants_forecast = false;
        bool claims = false;          // it has the turn because a guarantee covers it
        int64_t allocations_max = 0;  // 0: no limit
    };

    // What is known of a scheduler run until its blocked evaluation arrives.
    struct Attempt {
        uint64_t epoch = 0;  // when it began
        std::shared_ptr<const model::Forecast> forecast = nullptr;
    };

    Waiting* find(const JobId& job);
    void drop(const JobId& job);
    bool defers_claim(const Waiting& holder, const State& state);
    Precedence precedence_of(const Waiting* waiting, const State& state);
    void reopen_demoted(const State& state);
    model::QueueContext reservations_before(const model::Evaluation& eval, const State& state);
    bool has_turn(const std::string& eval_id) const {
        return current_ && current_->waiting.eval->id() == eval_id;
    }
    void end_turn();
    void reorder(const State& state);
    void replace_forecast(Waiting& waiting, std::shared_ptr<const model::Forecast> forecast);
    void reopen(const model::Forecast& reservation);
    bool is_outdated(const Waiting& waiting, const State& state) const;
    bool is_covered(const Waiting& waiting, const State& state);
    static bool is_hopeless(const Waiting& waiting, const State& state);
    bool might_fit(const Waiting& waiting, std::vector<FreedCapacity::Node>& freed, const State& state);
    bool has_unchecked_claim(const Waiting& waiting, const State& state);
    bool must_wait_for_claims(const model::Evaluation& eval, const State& state);
    Waiting* next_claimant(const State& state);
    Waiting* next_outdated_holder(const State& state);
    int64_t allocations_before_teammate(const Waiting& waiting, const State& state);
    EvalPtr begin_turn(Waiting& waiting, bool wants_forecast, const State& state);
    EvalPtr scan(const State& state);
    EvalPtr refresh(const State& state);

    mutable std::mutex mutex_;
    std::map<QueueRank, Waiting> queue_;
    std::map<JobId, QueueRank> ranks_;
    std::map<JobId, Attempt> attempts_;
    std::set<JobId> reserving_;
    std::map<JobId, Precedence> promoted_;  // as it was when their reservations were last applied
    std::vector<JobId> outdated_;           // jobs whose forecasts are due for renewal; the last is next
    std::map<std::tuple<std::string, std::string, std::string>, size_t> lanes_;
    QueueOrder order_;
    CoveredJobs covered_;
    int failed_claims_ = 0;  // since a job last had its turn by rank
    int64_t now_ = 0, reviewed_at_ = 0;
    FreedCapacity freed_;
    uint64_t index_ = 0;  // the log index at which capacity was last freed
    bool needs_scan_ = false;
    std::optional<Turn> current_;  // its job is not in queue_
    uint64_t turns_ = 0;
    std::vector<EvalPtr> arrivals_;
};

}  // namespace drover::server
