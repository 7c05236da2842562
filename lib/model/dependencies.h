// SPDX-License-Identifier: Apache-2.0
// The conditions, statuses and outcomes of dependencies between jobs.
#pragma once
#include <string>
#include <string_view>

#include "proto/model/job.pb.h"

namespace drover::model {

inline constexpr std::string_view kAfterSuccess = "success";
inline constexpr std::string_view kAfterFailure = "failure";
inline constexpr std::string_view kAfterAny = "any";
inline constexpr std::string_view kAfterStart = "start";

inline constexpr std::string_view kDependencyWaiting = "waiting";
inline constexpr std::string_view kDependencyMet = "met";
inline constexpr std::string_view kDependencyUnsatisfiable = "unsatisfiable";

inline constexpr std::string_view kOutcomeStarted = "started";  // only for kAfterStart
inline constexpr std::string_view kOutcomeSucceeded = "succeeded";
inline constexpr std::string_view kOutcomeFailed = "failed";
inline constexpr std::string_view kOutcomeStopped = "stopped";
inline constexpr std::string_view kOutcomeSkipped =
    "skipped";  // one of its own dependencies is unsatisfiable

// Returns true if the job has `dependency` blocks or is a singleton.
bool has_dependencies(const Job& job);
// Returns the job's `start_after` in Unix ns, or 0.
int64_t earliest_start(const Job& job);

bool is_met_by(const DependencyStatus& dependency, std::string_view outcome);
// Records how the other job ended, which makes the dependency met or unsatisfiable.
void resolve_dependency(DependencyStatus& dependency, std::string_view outcome, int64_t now);
// Returns unsatisfiable if any dependency is, else waiting if any is, else met. `summary` may be null.
// Paired dependencies do not count, because they hold only single indexes.
std::string_view dependencies_status(const JobSummary* summary);
// Returns true if a paired dependency holds the index.
bool awaits_counterpart(const JobSummary& summary, int64_t index);
// Returns how many indexes paired dependencies hold, at least. Cancelled ones do not count.
int64_t indexes_awaiting_counterparts(const JobSummary* summary);
// Explains a status other than met. Returns an empty string for met.
std::string describe_dependencies(const JobSummary& summary);

}  // namespace drover::model
