// SPDX-License-Identifier: Apache-2.0
// The order of the batch queue (docs/jobs/batch-queue.md). A rank depends on more than its job, and changes
// only in update(), so that the queue can keep its jobs sorted. Not thread-safe. Times are Unix ns.
#pragma once
#include "proto/model/forecast.pb.h"
#include "server-lite/broker/fair_share.h"

namespace drover::server {

struct QueueEntry {
    EvalPtr eval;
    uint64_t submitted = 0;      // the log index of the job's current version
    int64_t since = 0;           // when the job became eligible, or last had an allocation placed
    int age_level = 0;           // see fair_share.h
    bool exceeds_quota = false;  // even if nothing else used it
    std::shared_ptr<const model::Forecast> forecast = nullptr;
    int64_t priority = 0;       // the job's, but higher for a replica's replacement
    int person_rank = 0;        // see PersonRanks
    int64_t covered_since = 0;  // by its quota's guarantee; 0 if it is not

    bool reserves() const { return forecast && forecast->outcome() == model::Forecast::FITS; }
    bool never_fits() const {
        return exceeds_quota || (forecast && forecast->outcome() == model::Forecast::NEVER_FITS);
    }
};

// The lowest goes first.
struct QueueRank {
    int64_t negated_priority;
    int negated_age_level;
    int share;
    int person;
    uint64_t submitted;
    JobId job;
    auto operator<=>(const QueueRank&) const = default;

    // Returns true if only the people who submitted the jobs, and when they did, decide between the two.
    bool is_peer_of(const QueueRank& other) const {
        return negated_priority == other.negated_priority && negated_age_level == other.negated_age_level &&
               share == other.share;
    }
};

class QueueOrder {
 public:
    QueueEntry entry_for(EvalPtr eval, const State& state, int64_t now) const;
    QueueRank rank_of(const QueueEntry& entry) const;
    bool is_fair_share() const { return fair_share_; }
    // Returns true if several people wait in the job's namespace, and take turns.
    bool has_rivals(const model::Job& job) const { return fair_share_ && people_.has_rivals(job); }

    // Notes a job that waits. `job` is null if it has been purged.
    void add(const QueueEntry& entry, const model::Job* job);
    // Forgets who waits. The caller then adds the queue's jobs again.
    void forget_people() { people_.clear(); }
    // Returns true if namespaces or people have changed places, or a job has aged. The caller must then
    // renew() all entries.
    bool update(const State& state, int64_t now);
    void renew(QueueEntry& entry, const model::Job* job, const State& state, int64_t now);

 private:
    bool fair_share_ = true;
    ShareRanks shares_;
    PersonRanks people_;
    int64_t next_ageing_ = INT64_MAX;
};

}  // namespace drover::server
