// SPDX-License-Identifier: Apache-2.0
// Keeps the problems of all jobs up to date. An update examines only the jobs that have changed, and those
// whose result has expired (tracked_time.h), so healthy jobs cost nothing. The generated simulation compares
// updates with a full scan.
#pragma once
#include "server-lite/endpoints/health/problems.h"
#include "server-lite/state/changed_jobs.h"

namespace drover::server {

// One list for each job that has problems, so that an update copies none of them.
using JobProblems = std::vector<std::shared_ptr<const ProblemVector>>;

class JobProblemIndex {
 public:
    // All batches must come from the same store.
    std::shared_ptr<const JobProblems> update(ChangedJobs::Batch changed, int64_t now);

 private:
    void examine(const State& state, std::string_view key, size_t& forecasts);
    void add_expired(ChangedJobs::Keys& keys);

    int64_t now_ = 0;
    uint64_t sequence_ = 0;
    std::map<std::string, JobProblems::value_type, std::less<>> by_job_;
    std::map<std::string, int64_t, std::less<>> expiries_;
    int64_t first_expiry_ = TrackedTime::kNever;  // a lower bound
    std::shared_ptr<const JobProblems> all_;      // null once it is outdated
};

}  // namespace drover::server
