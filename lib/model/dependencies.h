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

inline constexpr std::string_view kDependencyWaiting = "waiting";
inline constexpr std::string_view kDependencyMet = "met";
inline constexpr std::string_view kDependencyUnsatisfiable = "unsatisfiable";

inline constexpr std::string_view kOutcomeSucceeded = "succeeded";
inline constexpr std::string_view kOutcomeFailed = "failed";
inline constexpr std::string_view kOutcomeStopped = "stopped";
inline constexpr std::string_view kOutcomeSkipped =
    "skipped";  // one of its own dependencies is unsatisfiable

// Records how the other job ended, which makes the dependency met or unsatisfiable.
void resolve_dependency(DependencyStatus& dependency, std::string_view outcome, int64_t now);
// Returns unsatisfiable if any dependency is, else waiting if any is, else met. `summary` may be null.
std::string_view dependencies_status(const JobSummary* summary);
// Explains a status other than met. Returns an empty string for met.
std::string describe_dependencies(const JobSummary& summary);

}  // namespace drover::model
