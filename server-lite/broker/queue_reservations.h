// SPDX-License-Identifier: Apache-2.0
// Keeps the waiting jobs' forecasts: which of them bind a job as reservations, and which are due for renewal.
// Not thread-safe. Times are Unix ns.
#pragma once
#include <set>

#include "server-lite/broker/reservation_precedence.h"
#include "server-lite/broker/waiting_jobs.h"

namespace drover::server {

class QueueReservations {
 public:
    // `reopen` must offer a reservation's nodes and quota to the waiting jobs again.
    QueueReservations(WaitingJobs& jobs, std::function<void(const model::Forecast&)> reopen)
        : jobs_(jobs), reopen_(std::move(reopen)) {}

    bool empty() const { return reserving_.empty(); }
    std::vector<std::shared_ptr<const model::Forecast>> all();
    // Returns a context with the reservations that the evaluation must respect.
    model::QueueContext binding(const model::Evaluation& eval, const State& state, int64_t now);

    void clear();
    void replace_forecast(WaitingJob& waiting, std::shared_ptr<const model::Forecast> forecast);
    void outdate_in_quota(const std::string& quota);
    // Offers reserved capacity again to the jobs that a reservation from further back no longer binds.
    void reopen_demoted(const State& state);

    // Returns true if the job's reservation holds a guarantee that another job of its quota could claim. A
    // borrower that took the reserved capacity would end that hold, and be evicted by the other job at once.
    bool defers_claim(const WaitingJob& holder, const State& state);
    // Returns a job whose outdated reservation keeps a teammate from using the guarantee. The renewed
    // reservation may leave it to that teammate, who would then evict any borrower that had started
    // meanwhile.
    WaitingJob* next_outdated_holder(const State& state);
    // Chooses the forecasts that next_renewal() goes through.
    void plan_renewals(const State& state, int64_t now);
    bool has_planned_renewals() const { return !renewals_.empty(); }
    WaitingJob* next_renewal(const State& state, int64_t now);

 private:
    Precedence precedence_of(const WaitingJob* waiting, const State& state);

    WaitingJobs& jobs_;
    const std::function<void(const model::Forecast&)> reopen_;
    std::set<JobId> reserving_;
    std::map<JobId, Precedence> promoted_;  // as it was when their reservations were last applied
    std::vector<JobId> renewals_;           // the last is next
};

}  // namespace drover::server
