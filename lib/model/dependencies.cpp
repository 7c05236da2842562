// SPDX-License-Identifier: Apache-2.0
#include "model/dependencies.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/clock.h"

namespace drover::model {
namespace {

std::string_view awaited_verb(const DependencyStatus& dependency) {
    if (dependency.after() == kAfterAny) return "end";
    if (dependency.after() == kAfterStart) return "start";
    return dependency.after() == kAfterSuccess ? "succeed" : "fail";
}

std::string awaited_subject(const DependencyStatus& dependency) {
    return fmt::format("{}job {:?}",
                       dependency.has_index() ? fmt::format("index {} of ", dependency.index()) : "",
                       dependency.job_id());
}

}  // namespace

bool has_dependencies(const Job& job) {
    return !job.dependencies().empty() || job.singleton();
}

int64_t earliest_start(const Job& job) {
    return job.start_after().empty() ? 0 : parse_rfc3339(job.start_after()).value_or(0);
}

bool is_met_by(const DependencyStatus& dependency, std::string_view outcome) {
    if (dependency.unless_skipped() && outcome == kOutcomeSkipped) return false;
    return dependency.after() == kAfterAny || dependency.after() == kAfterStart ||
           (dependency.after() == kAfterSuccess) == (outcome == kOutcomeSucceeded);
}

bool awaits_counterpart(const JobSummary& summary, int64_t index) {
    return std::ranges::any_of(summary.dependencies(), [&](const DependencyStatus& dependency) {
        return std::ranges::binary_search(dependency.waiting_indexes(), index);
    });
}

int64_t indexes_awaiting_counterparts(const JobSummary* summary) {
    if (summary == nullptr) return 0;
    const auto& groups = summary->controls().groups();  // such an array has one group
    const auto is_open = [&](int64_t index) {
        return groups.empty() || !std::ranges::binary_search(groups.begin()->second.cancelled(), index);
    };
    int64_t most = 0;
    for (const auto& dependency : summary->dependencies())
        most = std::max(most, std::ranges::count_if(dependency.waiting_indexes(), is_open));
    return most;
}

void resolve_dependency(DependencyStatus& dependency, std::string_view outcome, int64_t now) {
    const bool met = is_met_by(dependency, outcome);
    dependency.set_status(std::string(met ? kDependencyMet : kDependencyUnsatisfiable));
    dependency.set_outcome(std::string(outcome));
    dependency.set_resolve_time(now);
}

std::string_view dependencies_status(const JobSummary* summary) {
    if (!summary) return kDependencyMet;
    for (const auto status : {kDependencyUnsatisfiable, kDependencyWaiting})
        for (const auto& dependency : summary->dependencies())
            if (dependency.status() == status && !dependency.paired()) return status;
    return kDependencyMet;
}

std::string describe_dependencies(const JobSummary& summary) {
    std::string text;
    int waiting = 0;
    for (const auto& dependency : summary.dependencies()) {
        const auto& outcome = dependency.outcome();
        if (dependency.status() == kDependencyUnsatisfiable)
            return fmt::format(
                "skipped: {} had to {}, but {}{}", awaited_subject(dependency), awaited_verb(dependency),
                outcome == kOutcomeStopped || outcome == kOutcomeSkipped ? "was " : "", outcome);
        if (dependency.status() == kDependencyWaiting && !dependency.paired() && waiting++ == 0)
            text = fmt::format("waiting for {} to {}", awaited_subject(dependency), awaited_verb(dependency));
    }
    return waiting > 1 ? fmt::format("{}, and for {} more", text, waiting - 1) : text;
}

}  // namespace drover::model
