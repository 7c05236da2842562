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
#include <set>
#include <vector>

#include "base/clock.h"
#include "server-lite/broker/queue_candidates.h"
#include "server-lite/broker/queue_reservations.h"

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
    // What is known of a scheduler run until its blocked evaluation arrives.
    struct Attempt {
        uint64_t epoch = 0;  // when it began
        std::shared_ptr<const model::Forecast> forecast = nullptr;
    };

    void drop(const JobId& job);
    void reopen(const model::Forecast& reservation);
    model::QueueContext reservations_before(const model::Evaluation& eval, const State& state);
    void reorder(const State& state);
    EvalPtr begin_turn(WaitingJob& waiting, bool wants_forecast, const State& state);
    void end_turn();
    EvalPtr scan(const State& state);

    mutable std::mutex mutex_;
    WaitingJobs jobs_;
    FreedCapacity freed_;
    QueueCandidates candidates_{jobs_, freed_};
    QueueReservations reservations_{jobs_, [this](const model::Forecast& one) { reopen(one); }};
    std::map<JobId, Attempt> attempts_;
    std::map<std::tuple<std::string, std::string, std::string>, size_t> lanes_;
    int failed_claims_ = 0;  // since a job last had its turn by rank
    int64_t now_ = 0, reviewed_at_ = 0;
    uint64_t index_ = 0;  // the log index at which capacity was last freed
    bool needs_scan_ = false;
    uint64_t turns_ = 0;
    std::vector<EvalPtr> arrivals_;
};

}  // namespace drover::server
