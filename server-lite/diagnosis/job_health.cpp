// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/job_health.h"

#include <algorithm>
#include <map>

#include "model/runs.h"
#include "model/status.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/runs.h"
#include "server-lite/serving/serving.h"
#include "server-lite/serving/stop_budget.h"

namespace drover::server {
namespace {

struct GroupCounts {
    int64_t running = 0, starting = 0, queued = 0, unknown = 0, failed = 0, complete = 0;
};

// Adds one allocation to `counts`. This runs for every allocation when jobs are listed, so it parses the
// serialized allocation only if it has failed.
void count_alloc(const State& state, const model::Job& job, const AllocRecord& record, GroupCounts& counts) {
    const auto status = record.brief.client_status;
    if (status == model::kAllocClientRunning) ++counts.running;
    if (status == model::kAllocClientPending) ++counts.starting;
    if (status == model::kAllocClientUnknown) ++counts.unknown;
    if (status != model::kAllocClientFailed || !record.alloc->next_allocation().empty()) return;
    if (is_run(job) && !is_of_run(state, job, record)) return;
    if (job.type() != model::kJobTypeSystem || !is_gone(state, record.alloc->node_id())) ++counts.failed;
}

// Adds one task group's allocation counts to `health`. Returns how many desired allocations are unaccounted
// for: not running, starting, complete, queued, unknown or failed.
int64_t add_group_counts(const model::Job& job, const model::TaskGroup& group, const GroupCounts& counts,
                         model::JobHealth& health) {
    const int64_t present = counts.running + counts.starting + counts.complete;
    const int64_t desired = model::runs_on_every_node(job.type()) && group.count() > 0
                                ? present + counts.unknown + counts.failed + counts.queued
                                : group.count();
    health.set_desired(health.desired() + desired);
    health.set_running(health.running() + counts.running);
    health.set_starting(health.starting() + counts.starting);
    health.set_complete(health.complete() + counts.complete);
    health.set_queued(health.queued() + counts.queued);
    // Unknown and failed allocations count only while nothing has taken their place.
    const int64_t shortfall = std::max<int64_t>(0, desired - present - counts.queued);
    const int64_t unknown = std::min(counts.unknown, shortfall);
    const int64_t failed = std::min(counts.failed, shortfall - unknown);
    health.set_unknown(health.unknown() + unknown);
    health.set_failed(health.failed() + failed);
    return shortfall - unknown - failed;
}

bool has_dependency(const SummaryPtr& summary, std::string_view status) {
    return summary && std::any_of(summary->dependencies().begin(), summary->dependencies().end(),
                                  [&](const auto& dependency) { return dependency.status() == status; });
}

// What decides a job's status besides the counts in JobHealth.
struct HealthFacts {
    int64_t missing = 0;
    int64_t throttled = 0;  // queued elements of arrays and held jobs that are making progress
    bool restarting = false;
};

const char* health_status(const State& state, const model::Job& job, const model::JobHealth& health,
                          const HealthFacts& facts) {
    const bool may_still_succeed = is_run(job) && job.status() != model::kJobStatusDead;
    const char* impaired = health.running() + health.starting() + health.complete() > 0 || may_still_succeed
                               ? "degraded"
                               : "failed";
    if (health.failed() > 0) return impaired;
    if (facts.restarting) return "degraded";
    if (health.queued() + health.unknown() > facts.throttled)
        return health.running() > 0 ? "degraded" : "waiting";
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (deployment && model::deployment_active(deployment->status())) return "deploying";
    if ((facts.missing > 0 || health.desired() == 0) && awaits_scheduling(state, job)) return "pending";
    // Allocations can be missing because, for example, failed ones were garbage-collected.
    if (facts.missing > 0) return impaired;
    if (health.unhealthy() > 0) return "degraded";
    if (health.starting() > 0) return "starting";
    if (health.running() > 0) return "running";
    return model::runs_to_completion(job.type()) ? "complete" : "scaled down";
}

// The outcome overrides the counts, which do not know why the members of a gang ended.
void apply_outcome(std::string_view outcome, model::JobHealth& health) {
    if (outcome == model::kRunSucceeded) {
        health.set_status("complete");
        health.set_complete(health.desired());
        health.set_failed(0);
    } else if (outcome == model::kRunCancelled) {
        health.set_status("stopped");
    } else if (!is_impaired(health.status())) {
        health.set_status("failed");
    }
}

// `deferred`: the job is an earlier version, and the dependencies are those of the current one.
model::JobHealth own_health(const State& state, const model::Job& job, bool deferred = false) {
    model::JobHealth health;
    if (model::is_periodic(job)) health.set_status("scheduled");
    if (model::is_parameterized(job)) health.set_status("on demand");
    if (!deferred && job.status() == model::kJobStatusPending && !dependency_hold(state, job).empty())
        health.set_status("waiting");
    if (job.stop()) health.set_status("stopped");
    if (!health.status().empty()) return health;

    std::map<std::string_view, GroupCounts> groups;
    std::set<std::string> unhealthy;
    HealthFacts facts;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (record->brief.server_terminal) return;
        count_alloc(state, job, *record, groups[record->alloc.task_group()]);
        const bool restarts = awaits_restart(*record);
        facts.restarting |= restarts;
        if (restarts || has_failing_check(*record)) unhealthy.emplace(record->brief.id);
    });
    for (const auto& service : failing_services(state, job)) unhealthy.insert(service->alloc_id());
    health.set_unhealthy(std::ssize(unhealthy));
    const auto summary = state.summary(job.namespace_(), job.id());
    if (summary)
        for (const auto& [name, group] : summary->summary()) groups[name].queued = group.queued();
    const bool held = has_held_work(summary.get());
    const RunResults results(state, job, summary.get());
    for (const auto& group : job.task_groups()) {
        auto& counts = groups[group.name()];
        counts.complete = results.count(job, group, model::kRunSucceeded);
        counts.failed += results.count(job, group, model::kRunTimedOut);
        facts.missing += add_group_counts(job, group, counts, health);
        if ((group.max_concurrent() > 0 || held) && counts.running + counts.starting > 0)
            facts.throttled += counts.queued;
    }
    if (summary)
        for (const auto& [name, indexes] : summary->controls().groups())
            facts.missing -= indexes.cancelled_size();
    health.set_status(health_status(state, job, health, facts));
    if (summary && !summary->outcome().empty()) apply_outcome(summary->outcome(), health);
    if (deferred) return health;
    if (has_dependency(summary, "waiting")) health.set_status("waiting");
    // The job did nothing wrong: a failure handler is skipped whenever its dependency succeeds.
    if (has_dependency(summary, "unsatisfiable")) health.set_status("skipped");
    return health;
}

}  // namespace

std::vector<ServicePtr> failing_services(const State& state, const model::Job& job) {
    std::vector<ServicePtr> failing;
    state.services.each_in(ServiceRegistrations::ByJob, Jobs::key(job), [&](const ServicePtr& service) {
        if (service->status() != model::kServiceCritical) return;
        const auto record = state.alloc(service->alloc_id());
        if (record && !record->brief.server_terminal &&
            record->brief.client_status == model::kAllocClientRunning)
            failing.push_back(service);
    });
    return failing;
}

model::JobHealth job_health(const State& state, const model::Job& job) {
    if (version_kept_running(state, job))
        return own_health(state, *version_to_run(state, state.jobs.get(Jobs::key(job))), true);
    auto health = own_health(state, job);
    if (const auto summary = state.summary(job.namespace_(), job.id()))
        health.set_outcome(summary->outcome());
    if (job.stop() || (!model::is_periodic(job) && !model::is_parameterized(job))) return health;
    JobPtr last;
    for (const auto& run : state.job_children(job.namespace_(), job.id()))
        if (run->status() == model::kJobStatusDead && !run->stop() &&
            (!last || run->create_index() > last->create_index()))
            last = run;
    if (last) {
        health.set_last_run_id(last->id());
        health.set_last_run_status(own_health(state, *last).status());
    }
    return health;
}

}  // namespace drover::server
