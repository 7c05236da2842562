// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/job_blockers.h"

#include "model/node_conditions.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/diagnosis/job_health.h"
#include "server-lite/diagnosis/job_waits.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/forecast.h"
#include "server-lite/scheduler/place/avoided_nodes.h"
#include "server-lite/scheduler/place/volume_match.h"
#include "server-lite/scheduler/reconcile/fallback.h"
#include "server-lite/scheduler/reconcile/rollout.h"
#include "server-lite/serving/canaries.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

JobBlocker classified(JobBlocker blocker, const char* kind, JobBlocker::Severity severity) {
    blocker.kind = kind;
    blocker.severity = severity;
    return blocker;
}

// Returns true for a job from `submit`, `sbatch` or `srun`, which run their command under an init. A person
// reads its outcome, unlike that of a periodic or dispatched job.
bool is_personal_run(const model::Job& job) {
    const auto has_init = [](const model::TaskGroup& group) {
        return std::ranges::any_of(group.tasks(), &model::Task::has_init);
    };
    return job.parent_id().empty() && std::ranges::any_of(job.task_groups(), has_init);
}

std::optional<JobBlocker> health_blocker(const State& state, const JobPtr& job,
                                         const model::JobHealth& health, const JobBlocker& diagnosis,
                                         TrackedTime& time) {
    // A job with a retention stays for days after its end, and its failure is the submitter's concern.
    constexpr int64_t kRetainedFailureShownNs = kHour;
    const auto record = job->has_retention() && job->status() == model::kJobStatusDead
                            ? latest_run_record(state, job->namespace_(), job->id())
                            : nullptr;
    if (diagnosis.cause == JobBlocker::Cause::Placement) time.expire();  // it depends on all nodes
    const auto as = [&](const char* kind, JobBlocker::Severity severity) {
        const bool dated = record && time.has_reached(record->finish_time() + kRetainedFailureShownNs);
        return classified(diagnosis, kind, dated ? JobBlocker::Routine : severity);
    };
    const bool by_check = diagnosis.cause == JobBlocker::Cause::Check;
    if (is_impaired(health.last_run_status())) return as("run-failed", JobBlocker::Critical);
    if (is_personal_run(*job) && is_impaired(health.status()) &&
        diagnosis.cause == JobBlocker::Cause::Allocation)
        return as(health.status() == "failed" ? "job-failed" : "job-degraded", JobBlocker::Info);
    if (health.status() == "failed")
        return as("job-failed", record ? JobBlocker::Warning : JobBlocker::Critical);
    if (by_check && is_impaired(health.status()) && health.unhealthy() >= health.running())
        return as("check-failing", JobBlocker::Critical);
    if (by_check) return as("check-failing", JobBlocker::Warning);
    if (health.status() == "degraded") return as("job-degraded", JobBlocker::Warning);
    if (diagnosis.cause == JobBlocker::Cause::None) return {};
    return as("job-blocked",
              diagnosis.cause == JobBlocker::Cause::Dependency ? JobBlocker::Routine : JobBlocker::Warning);
}

std::optional<JobBlocker> outage_blocker(const State& state, const JobPtr& job, JobBlocker diagnosis) {
    const auto running = version_to_run(state, job);
    const auto* down = group_that_is_down(state, *running);
    if (!down) return {};
    diagnosis.description = fmt::format("No allocation of group {:?} is serving{}{}", down->name(),
                                        diagnosis.description.empty() ? "" : ". ", diagnosis.description);
    return classified(std::move(diagnosis), "service-down", JobBlocker::Critical);
}

// Returns true if each group that could not be placed has suitable nodes, or is held back by its quota.
bool lacks_only_capacity(const model::Evaluation& eval) {
    return std::ranges::all_of(eval.failed_tg_allocs(), [](const auto& group) {
        const model::AllocationMetric& metric = group.second;
        const bool has_suitable_node = metric.nodes_evaluated() > metric.nodes_filtered();
        return has_suitable_node || !metric.quota_exhausted().empty() ||
               std::ranges::contains(metric.shortages(), model::ShortageKind::QueueTurn,
                                     model::shortage_kind);
    });
}

// Lowers the severity of a blocked batch job that only waits for its turn, and explains one that would not
// fit even after all other batch work has ended.
void judge_batch_wait(const State& state, const model::Job& job, int64_t now, size_t& forecasts_left,
                      JobBlocker& blocker) {
    const auto evals = state.job_evals(job.namespace_(), job.id());
    const auto blocked = std::ranges::find(evals, model::kEvalStatusBlocked, &model::Evaluation::status);
    if (blocked == evals.end() || waits_for_nodes(state)) return;
    bool waits_its_turn = false;
    if (forecasts_left == 0) {
        const auto attempt = latest_failed_placement(state, job);
        waits_its_turn = !attempt || lacks_only_capacity(*attempt);
    } else {
        --forecasts_left;
        const model::QueueContext alone;
        const auto reason =
            queue_blocker(**blocked, make_forecast({.state = std::make_shared<const State>(state),
                                                    .eval = *blocked,
                                                    .now = now,
                                                    .queue = &alone},
                                                   job, **blocked));
        waits_its_turn = reason.kind == "capacity" || reason.kind == "quota";
        if (reason.kind == "never-fits" || reason.kind == "services")
            blocker.description += ". Waiting will not help: " + reason.description;
    }
    if (waits_its_turn) blocker.severity = std::min(blocker.severity, JobBlocker::Info);
}

// Returns true if all canaries are healthy, and only an operator can promote them.
bool needs_manual_promotion(const State& state, const model::Deployment& deployment) {
    bool manual = false;
    for (const auto& [name, group] : deployment.task_groups()) {
        if (!awaits_promotion(group)) continue;
        if (healthy_canaries(state, deployment, name) < group.desired_canaries()) return false;
        manual = manual || !group.auto_promote();
    }
    return manual;
}

// `explained`: the job's health already shows a cause.
std::optional<JobBlocker> deployment_blocker(const State& state, const JobPtr& job, bool explained) {
    const auto latest = state.latest_deployment(job->namespace_(), job->id());
    if (job->stop() || !latest || !is_of_version(*latest, *job)) return {};
    JobBlocker diagnosis;
    const auto as = [&](const char* kind, const std::string& description) {
        return classified({JobBlocker::Cause::Wait, description, latest->modify_time(), diagnosis.alloc_id},
                          kind, JobBlocker::Warning);
    };
    const bool paused = latest->status() == model::kDeploymentPaused;
    if (!paused && model::deployment_active(latest->status()) && needs_manual_promotion(state, *latest))
        return as("promotion-required",
                  fmt::format("The canaries of version {} are healthy and await promotion", job->version()));
    if (!paused && latest->status() != model::kDeploymentFailed) return {};
    const auto good = Fallback(state, job).version_in_use();
    const auto fallback = good ? fmt::format(", so new allocations run version {}", good->version()) : "";
    if (paused)
        return as("deployment-paused",
                  fmt::format("The deployment of version {} is paused{}. Run: drover deployment resume {:.8}",
                              job->version(), fallback, latest->id()));
    if (!good && explained) return {};
    diagnosis = diagnose_deployment(state, *latest);
    const auto& cause = diagnosis.description.empty() ? latest->status_description() : diagnosis.description;
    if (!good) return as("deployment-failed", fmt::format("Version {}: {}", job->version(), cause));
    return as("deployment-failed",
              fmt::format("Version {} failed{}: {}. Submit a corrected job, or run: drover job revert {} {}",
                          job->version(), fallback, cause, job->id(), good->version()));
}

// A failed canary or surplus allocation leaves the job's health unchanged, since the old ones still run.
std::optional<JobBlocker> failure_in_active_deployment(const State& state, const model::Job& job,
                                                       const JobBlocker& diagnosis) {
    const auto latest = state.latest_deployment(job.namespace_(), job.id());
    if (!latest || !model::deployment_active(latest->status())) return {};
    const auto blamed = state.alloc(diagnosis.alloc_id);
    if (blamed && blamed->brief.deployment_id == latest->id()) return {};
    auto failure = diagnose_deployment(state, *latest);
    if (failure.cause != JobBlocker::Cause::Allocation) return {};
    failure.cause = JobBlocker::Cause::Wait;
    failure.description = fmt::format("Version {}: {}. To give up on it, run: drover deployment fail {:.8}",
                                      latest->job_version(), failure.description, latest->id());
    return classified(std::move(failure), "deployment-failing", JobBlocker::Routine);
}

std::string describe_capacity_wait(const model::Evaluation& eval, const model::Forecast& forecast) {
    const bool is_reserved = std::ranges::any_of(eval.failed_tg_allocs(), [](const auto& group) {
        return std::ranges::count(group.second.shortages(), model::ShortageKind::Reserved,
                                  model::shortage_kind) > 0;
    });
    std::string cause = is_reserved            ? "the free capacity is reserved for another job"
                        : forecast.estimated() ? "waiting for jobs that have no max_run_duration"
                                               : "waiting for other jobs to end";
    const auto times = forecast.overrides();
    if (times == 0) return cause;
    return fmt::format("{}; guaranteed work has postponed it {} time{}", cause, times, times == 1 ? "" : "s");
}

}  // namespace

size_t forecasts_per_report(const State& state) {
    constexpr size_t kForecastsMax = 100, kNodeVisitsMax = 20'000;
    return std::min(kForecastsMax, kNodeVisitsMax / (state.nodes.size() + 1));
}

JobBlocker queue_blocker(const model::Evaluation& eval, const model::Forecast& forecast) {
    const auto as = [](const char* kind, const std::string& description) {
        return JobBlocker{.cause = JobBlocker::Cause::Placement, .description = description, .kind = kind};
    };
    const auto quota = quota_forecast(eval);
    if (quota.outcome() != model::Forecast::UNKNOWN && forecast.outcome() != model::Forecast::NEVER_FITS)
        return as(quota.outcome() == model::Forecast::QUOTA ? "quota" : "never-fits", quota.description());
    if (awaits_restore(eval))
        return as(
            "nodes",
            "waiting for nodes that are missing since the restore; see drover operator snapshot status");
    if (const auto avoidance = describe_avoidance(eval); !avoidance.empty())
        return as("failed-node", avoidance);
    for (const auto& [group, metric] : eval.failed_tg_allocs()) {
        if (forecast.outcome() != model::Forecast::UNKNOWN) break;
        if (metric.dimension_exhausted().contains(std::string(kVolumeFault)))
            return as("nodes", "waiting for a host volume that is unavailable; see drover health");
        for (const auto& [label, nodes] : metric.dimension_exhausted())
            if (const auto* rule = model::rule_with_label(label))
                return as("nodes",
                          fmt::format("waiting for a node that {}; see drover health", rule->clause));
    }
    if (forecast.outcome() == model::Forecast::FITS && !forecast.description().empty())
        return as(forecast.reclaims() ? "capacity" : "nodes", forecast.description());
    switch (forecast.outcome()) {
        case model::Forecast::NEVER_FITS:
            return as("never-fits", forecast.description());
        case model::Forecast::QUOTA:
            return as("quota", forecast.description());
        case model::Forecast::SERVICES:
            return as("services", "service or system jobs hold the capacity that it needs");
        case model::Forecast::NODES:
            return as("nodes", forecast.description());
        case model::Forecast::LAPSED:
            return as("capacity",
                      "its reservation has lapsed, because work within a quota's guarantee keeps "
                      "taking the capacity that it needs");
        default:
            return as("capacity", describe_capacity_wait(eval, forecast));
    }
}

std::vector<JobBlocker> job_blockers(const State& state, const JobPtr& job, const model::JobHealth& health,
                                     TrackedTime& time, size_t& forecasts_left) {
    std::vector<JobBlocker> blockers;
    const auto diagnosis = diagnose_job(state, *job, health);
    if (auto blocker = health_blocker(state, job, health, diagnosis, time))
        blockers.push_back(std::move(*blocker));
    // Monitors select problems by kind, so an outage is reported beside its cause.
    const bool is_critical = !blockers.empty() && blockers[0].severity == JobBlocker::Critical;
    if (!is_critical && health.status() != "running")
        if (auto blocker = outage_blocker(state, job, diagnosis)) blockers.push_back(std::move(*blocker));
    if (!blockers.empty() && blockers[0].cause == JobBlocker::Cause::Placement &&
        job->type() == model::kJobTypeBatch)
        judge_batch_wait(state, *job, time.now(), forecasts_left, blockers[0]);
    if (auto blocker = deployment_blocker(state, job, !blockers.empty()))
        blockers.push_back(std::move(*blocker));
    if (auto blocker = failure_in_active_deployment(state, *job, diagnosis))
        blockers.push_back(std::move(*blocker));
    for (auto& wait : job_waits(state, *job, time)) blockers.push_back(std::move(wait));
    if (auto wait = longest_wait_of_runs(state, *job, time)) {
        wait->severity = JobBlocker::Routine;  // the run has a problem of its own
        blockers.push_back(std::move(*wait));
    }
    return blockers;
}

}  // namespace drover::server
