// SPDX-License-Identifier: Apache-2.0
#include "server-lite/replica/new_evals.h"

#include "model/status.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/state/pending_eval.h"

namespace drover::server {

model::Evaluation new_eval(Runtime& runtime, const model::Job& job, std::string_view trigger) {
    const int64_t now = runtime.unix_now();
    auto eval = pending_eval(job, trigger, runtime.new_uuid());
    eval.set_create_time(now);
    eval.set_modify_time(now);
    return eval;
}

model::Evaluation deployment_eval(Runtime& runtime, const model::Job& job,
                                  const model::Deployment& deployment) {
    auto eval = new_eval(runtime, job, model::kTriggerDeploymentWatcher);
    eval.set_deployment_id(deployment.id());
    if (deployment.eval_priority() > 0) eval.set_priority(deployment.eval_priority());
    return eval;
}

std::vector<model::Evaluation> node_evals(Runtime& runtime, const State& state, const model::Node& node,
                                          std::string_view trigger) {
    std::map<JobId, JobPtr> jobs;
    for (const auto& record : state.node_allocs(node.id())) {
        const auto& alloc = record->brief;
        // A sysbatch job's interrupted index waits for its node. An array's stopping one gives up its slot if
        // the node fails.
        const bool awaited = record->job->type() == model::kJobTypeSysBatch
                                 ? alloc.server_terminal
                                 : record->job->type() == model::kJobTypeBatch && !alloc.client_terminal;
        if (alloc.terminal() && !awaited) continue;
        auto job = state.job(alloc.ns, alloc.job_id);
        if (alloc.terminal() && (!job || job->stop() || has_ended(state, *job))) continue;
        jobs.emplace(JobId{alloc.ns, alloc.job_id}, job ? job : record->job);
    }
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        if (job->type() == model::kJobTypeSystem && !job->stop() && in_pool(*job, node) &&
            in_datacenters(*job, node))
            jobs.emplace(JobId{job->namespace_(), job->id()}, job);
    });
    std::vector<model::Evaluation> out;
    for (const auto& [id, job] : jobs) {
        out.push_back(new_eval(runtime, *job, trigger));
        out.back().set_node_id(node.id());
        out.back().set_node_modify_index(node.modify_index());
    }
    return out;
}

}  // namespace drover::server
