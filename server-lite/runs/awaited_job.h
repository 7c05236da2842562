// SPDX-License-Identifier: Apache-2.0
// Decides the dependencies on one job: on its end, its start or its indexes. Pure.
#pragma once
#include <optional>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns how a job has ended, in the terms of DependencyStatus, or an empty string if it has not. `summary`
// is the job's, and may be null.
std::string_view job_outcome(const State& state, const JobId& id, const model::JobSummary* summary);

class AwaitedJob {
 public:
    // `summary` may be null, and must outlive this.
    AwaitedJob(const State& state, JobId id, const model::JobSummary* summary, std::string_view outcome);
    // For a job of which only the record is left.
    AwaitedJob(const State& state, const model::Run& record);

    const std::string& id() const { return id_.second; }
    // Fails if the dependency names an index that the job lacks.
    Status check(const model::JobDependency& dependency);
    // Updates a waiting dependency of `dependent`, and returns true if it has changed. A paired one adds
    // to `skipped` the dependent's indexes that can no longer start.
    bool resolve(const model::Job& dependent, model::DependencyStatus& dependency, int64_t now,
                 std::vector<int64_t>& skipped);

 private:
    const model::Run& run();
    // These return an empty string until the dependency is decided.
    std::string_view outcome_for(const model::DependencyStatus& dependency, std::optional<int64_t> index);
    std::string_view index_outcome(int64_t index, bool awaits_start);
    std::optional<int64_t> index_with_value(int64_t value);

    const State& state_;
    const JobId id_;
    const model::JobSummary* summary_ = nullptr;
    std::string_view outcome_;
    std::optional<model::Run> run_;
    std::optional<std::vector<int64_t>> values_;
};

}  // namespace drover::server
