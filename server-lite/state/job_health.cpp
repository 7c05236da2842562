// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/job_health.h"

#include <algorithm>
#include <map>

#include "model/status.h"
#include "server-lite/state/dependencies.h"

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
    const bool batch = model::runs_to_completion(job.type());
    // Ignore finished batch allocations of older job versions, because a new version runs the batch again.
    if (batch && record.job->job_modify_index() != job.job_modify_index()) return;
    if (batch && status == model::kAllocClientComplete) ++counts.complete;
    if (status != model::kAllocClientFailed || !record.alloc->next_allocation().empty()) return;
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

bool awaits_scheduling(const State& state, const model::Job& job) {
    return std::ranges::any_of(state.job_evals(job.namespace_(), job.id()), [](const EvalPtr& eval) {
        return eval->status() == model::kEvalStatusPending && eval->wait_until() == 0;
    });
}

const char* health_status(const State& state, const model::Job& job, const model::JobHealth& health,
                          int64_t missing) {
    const char* impaired =
        health.running() + health.starting() + health.complete() > 0 ? "degraded" : "failed";
    if (health.failed() > 0) return impaired;
    if (health.queued() + health.unknown() > 0) return health.running() > 0 ? "degraded" : "waiting";
    const auto deployment = state.latest_deployment(job.namespace_(), job.id());
    if (deployment && model::deployment_active(deployment->status())) return "deploying";
    if ((missing > 0 || health.desired() == 0) && awaits_scheduling(state, job)) return "pending";
    // Allocations can be missing because, for example, failed ones were garbage-collected.
    if (missing > 0) return impaired;
    if (health.starting() > 0) return "starting";
    if (health.running() > 0) return "running";
    return model::runs_to_completion(job.type()) ? "complete" : "scaled down";
}

}  // namespace

model::JobHealth job_health(const State& state, const model::Job& job) {
    model::JobHealth health;
    if (model::is_periodic(job)) health.set_status("scheduled");
    if (model::is_parameterized(job)) health.set_status("on demand");
    if (job.status() == model::kJobStatusPending && !dependency_hold(state, job).empty())
        health.set_status("waiting");
    if (job.stop()) health.set_status("stopped");
    if (!health.status().empty()) return health;

    std::map<std::string_view, GroupCounts> groups;
    state.allocs.each_in(Allocs::ByJob, Jobs::key(job), [&](const AllocPtr& record) {
        if (!record->brief.server_terminal)
            count_alloc(state, job, *record, groups[record->alloc.task_group()]);
    });
    if (const auto summary = state.summary(job.namespace_(), job.id()))
        for (const auto& [name, group] : summary->summary()) groups[name].queued = group.queued();
    int64_t missing = 0;
    for (const auto& group : job.task_groups())
        missing += add_group_counts(job, group, groups[group.name()], health);
    health.set_status(health_status(state, job, health, missing));
    return health;
}

}  // namespace drover::server
