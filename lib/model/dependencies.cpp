// SPDX-License-Identifier: Apache-2.0
#include "model/dependencies.h"

#include <fmt/format.h>

namespace drover::model {
namespace {

std::string_view awaited_verb(const DependencyStatus& dependency) {
    if (dependency.after() == kAfterAny) return "end";
    return dependency.after() == kAfterSuccess ? "succeed" : "fail";
}

}  // namespace

void resolve_dependency(DependencyStatus& dependency, std::string_view outcome, int64_t now) {
    const bool met = dependency.after() == kAfterAny ||
                     (dependency.after() == kAfterSuccess) == (outcome == kOutcomeSucceeded);
    dependency.set_status(std::string(met ? kDependencyMet : kDependencyUnsatisfiable));
    dependency.set_outcome(std::string(outcome));
    dependency.set_resolve_time(now);
}

std::string_view dependencies_status(const JobSummary* summary) {
    if (!summary) return kDependencyMet;
    for (const auto status : {kDependencyUnsatisfiable, kDependencyWaiting})
        for (const auto& dependency : summary->dependencies())
            if (dependency.status() == status) return status;
    return kDependencyMet;
}

std::string describe_dependencies(const JobSummary& summary) {
    std::string text;
    int waiting = 0;
    for (const auto& dependency : summary.dependencies()) {
        const auto& outcome = dependency.outcome();
        if (dependency.status() == kDependencyUnsatisfiable)
            return fmt::format(
                "skipped: job {:?} had to {}, but {}{}", dependency.job_id(), awaited_verb(dependency),
                outcome == kOutcomeStopped || outcome == kOutcomeSkipped ? "was " : "", outcome);
        if (dependency.status() == kDependencyWaiting && waiting++ == 0)
            text = fmt::format("waiting for job {:?} to {}", dependency.job_id(), awaited_verb(dependency));
    }
    return waiting > 1 ? fmt::format("{}, and for {} more", text, waiting - 1) : text;
}

}  // namespace drover::model
