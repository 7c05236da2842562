// SPDX-License-Identifier: Apache-2.0
#include "server-lite/runs/awaited_job.h"

#include "base/number_list.h"
#include "model/dependencies.h"
#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/derived_results.h"
#include "server-lite/runs/recorded_indexes.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

// Translates the outcome of a run for DependencyStatus.
std::string_view dependency_outcome(std::string_view outcome) {
    if (outcome == model::kRunSucceeded) return model::kOutcomeSucceeded;
    if (outcome == model::kRunSkipped) return model::kOutcomeSkipped;
    return outcome == model::kRunCancelled ? model::kOutcomeStopped : model::kOutcomeFailed;
}

int64_t total_indexes(const model::Run& run) {
    int64_t total = 0;
    for (const auto& [status, count] : run.counts()) total += count;
    return total;
}

}  // namespace

std::string_view job_outcome(const State& state, const JobId& id, const model::JobSummary* summary) {
    const auto job = state.job(id.first, id.second);
    if (job && job->status() != model::kJobStatusDead) return {};
    const auto allocs = state.job_allocs(id.first, id.second);
    // A stopped job is already dead while its tasks shut down.
    if (!std::ranges::all_of(allocs, [](const AllocPtr& record) { return record->brief.client_terminal; }))
        return {};
    if (job && is_run(*job) && has(state, Feature::Runs)) {
        const auto outcome = summary && !summary->outcome().empty() ? summary->outcome()
                                                                    : run_of(state, *job, summary).status();
        return dependency_outcome(outcome);
    }
    if (!job || job->stop()) return model::kOutcomeStopped;
    if (!dependency_hold(state, *job).empty()) return model::kOutcomeSkipped;
    return legacy::completed_all_work(*job, allocs) ? model::kOutcomeSucceeded : model::kOutcomeFailed;
}

AwaitedJob::AwaitedJob(const State& state, JobId id, const model::JobSummary* summary,
                       std::string_view outcome)
    : state_(state), id_(std::move(id)), summary_(summary), outcome_(outcome) {}

AwaitedJob::AwaitedJob(const State& state, const model::Run& record)
    : state_(state),
      id_(record.namespace_(), record.job_id()),
      outcome_(dependency_outcome(record.status())) {}

const model::Run& AwaitedJob::run() {
    if (run_) return *run_;
    if (const auto job = state_.job(id_.first, id_.second)) {
        // Only the scheduler knows whether a reschedule policy is used up, so such a failure is final only
        // when the run has ended.
        const auto may_be_rescheduled = [](const model::Allocation&, const model::TaskGroup& group) {
            return group.reschedule_policy().unlimited() || group.reschedule_policy().attempts() > 0;
        };
        return run_.emplace(run_of(state_, *job, summary_, {.is_rescheduled = may_be_rescheduled}));
    }
    const auto record = latest_run_record(state_, id_.first, id_.second);
    expand_recorded_indexes(run_.emplace(record ? *record : model::Run()));
    return *run_;
}

Status AwaitedJob::check(const model::JobDependency& dependency) {
    if (!dependency.has_index() && !dependency.paired()) return {};
    const auto& ranges = run().indexes();
    if (run().max_concurrent() == 0 || (!ranges.empty() && ranges[0].group() != ranges.rbegin()->group()))
        return make_error(Code::InvalidArgument,
                          "job {:?} is not an array with one group: depend on the whole job", id());
    if (dependency.index() < 0 || dependency.index() >= total_indexes(run()))
        return make_error(Code::InvalidArgument, "job {:?} has no index {}: expected 0 to {}", id(),
                          dependency.index(), total_indexes(run()) - 1);
    return {};
}

std::string_view AwaitedJob::index_outcome(int64_t index, bool awaits_start) {
    const auto& ranges = run().indexes();
    const auto range = std::ranges::lower_bound(ranges, index, {}, &model::RunIndex::last);
    // The array has shrunk, or its record is too large to list the index.
    if (range == ranges.end() || range->first() > index) return outcome_;
    if (model::is_outcome(range->status())) return dependency_outcome(range->status());
    return awaits_start && range->status() == model::kRunRunning ? model::kOutcomeStarted : "";
}

std::string_view AwaitedJob::outcome_for(const model::DependencyStatus& dependency,
                                         std::optional<int64_t> index) {
    const bool awaits_start = dependency.after() == model::kAfterStart;
    if (index) return index_outcome(*index, awaits_start);
    if (!outcome_.empty() || !awaits_start) return outcome_;
    const auto has_started = [](const AllocPtr& one) {
        return one->brief.client_status == model::kAllocClientRunning;
    };
    return std::ranges::any_of(state_.job_allocs(id_.first, id_.second), has_started) ? model::kOutcomeStarted
                                                                                      : "";
}

std::optional<int64_t> AwaitedJob::index_with_value(int64_t value) {
    if (run().array_values().empty())
        return value < total_indexes(run()) ? std::optional(value) : std::nullopt;
    if (!values_) values_ = parse_number_list(run().array_values()).value_or(std::vector<int64_t>());
    const auto found = std::ranges::lower_bound(*values_, value);
    return found != values_->end() && *found == value ? std::optional(found - values_->begin())
                                                      : std::nullopt;
}

bool AwaitedJob::resolve(const model::Job& dependent, model::DependencyStatus& dependency, int64_t now,
                         std::vector<int64_t>& skipped) {
    if (!dependency.paired()) {
        const auto outcome = outcome_for(
            dependency, dependency.has_index() ? std::optional(dependency.index()) : std::nullopt);
        if (!outcome.empty()) model::resolve_dependency(dependency, outcome, now);
        return !outcome.empty();
    }
    const auto values =
        parse_number_list(dependent.task_groups(0).array_values()).value_or(std::vector<int64_t>());
    std::vector<int64_t> waiting;
    for (const int64_t index : dependency.waiting_indexes()) {
        // An index without a counterpart waits for the whole job.
        const int64_t value = index < std::ssize(values) ? values[static_cast<size_t>(index)] : index;
        const auto outcome = outcome_for(dependency, index_with_value(value));
        if (outcome.empty())
            waiting.push_back(index);
        else if (!model::is_met_by(dependency, outcome))
            skipped.push_back(index);
    }
    if (std::ssize(waiting) == dependency.waiting_indexes_size() && !waiting.empty()) return false;
    dependency.mutable_waiting_indexes()->Assign(waiting.begin(), waiting.end());
    if (waiting.empty()) dependency.set_status(std::string(model::kDependencyMet));
    return true;
}

}  // namespace drover::server
