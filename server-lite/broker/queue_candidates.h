// SPDX-License-Identifier: Apache-2.0
// Decides which waiting jobs are worth a turn with the scheduler, without scheduling them. Not thread-safe.
// Times are Unix ns.
#pragma once
#include "server-lite/broker/freed_capacity.h"
#include "server-lite/broker/waiting_jobs.h"

namespace drover::server {

class QueueCandidates {
 public:
    QueueCandidates(WaitingJobs& jobs, const FreedCapacity& freed) : jobs_(jobs), freed_(freed) {}

    bool might_fit(const WaitingJob& waiting, std::vector<FreedCapacity::Node>& freed, const State& state,
                   int64_t now);
    // Returns the first covered job that might fit, or is due to try again.
    WaitingJob* next_claimant(const State& state, int64_t now);
    // Returns true if the evaluation must not borrow, because other jobs may have a better right to the
    // capacity.
    bool must_wait_for_claims(const model::Evaluation& eval, const State& state, int64_t now);
    // Returns how many allocations the job may place before the next of its teammates holds fewer GPUs, or 0
    // for no limit. Without it, an array would take all GPUs that are freed together.
    int64_t allocations_before_teammate(const WaitingJob& waiting, const State& state, int64_t now);

 private:
    bool has_unchecked_claim(const WaitingJob& waiting, const State& state, int64_t now);

    WaitingJobs& jobs_;
    const FreedCapacity& freed_;
};

}  // namespace drover::server
