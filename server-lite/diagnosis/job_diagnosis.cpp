// SPDX-License-Identifier: Apache-2.0
#include "server-lite/diagnosis/job_diagnosis.h"

#include "base/strings.h"
#include "model/check_text.h"
#include "model/image_tasks.h"
#include "model/shortages.h"
#include "model/status.h"
#include "server-lite/diagnosis/job_health.h"
#include "server-lite/runs/alloc_failure.h"
#include "server-lite/runs/attempts.h"
#include "server-lite/runs/dependencies.h"
#include "server-lite/runs/runs.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/placement_obstacles.h"
#include "server-lite/serving/serving.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

// Returns a sentence to append if the task's latest exit was for lack of memory.
std::string memory_advice(const AllocRecord& record, const std::string& task_name) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    const auto* group = record.job ? model::find_group(*record.job, alloc.task_group()) : nullptr;
    const auto* task = group ? model::find_task(*group, task_name) : nullptr;
    if (!task) return "";
    bool was_killed = false;
    for (const auto& event : alloc.task_states().at(task_name).events())
        if (const auto flag = event.details().find("oom_killed"); flag != event.details().end())
            was_killed = flag->second == "true";
    if (!was_killed) return "";
    return fmt::format(". It needs more than its {} MB of memory: raise {}", task->resources().memory_mb(),
                       task->has_init() ? "-memory or --mem" : "memory in its resources block");
}

// Diagnoses the most recently modified allocation of a job that `matches`.
JobBlocker diagnose_latest(const State& state, const std::string& key,
                           const std::function<bool(const AllocRecord&)>& matches) {
    AllocPtr latest;
    state.allocs.each_in(Allocs::ByJob, key, [&](const AllocPtr& record) {
        if ((!latest || record->brief.modify_index > latest->brief.modify_index) && matches(*record))
            latest = record;
    });
    if (!latest) return {};
    auto found = diagnose_alloc(*latest);
    found.description += memory_advice(*latest, found.task);
    return {JobBlocker::Cause::Allocation, std::move(found.description), found.time,
            std::move(found.alloc_id), std::move(found.task)};
}

JobBlocker diagnose_evaluation(const model::Evaluation& eval) {
    std::vector<std::string> groups;
    for (const auto& [group, metric] : eval.failed_tg_allocs())
        groups.push_back(fmt::format("Cannot place group \"{}\": {}", group, placement_obstacles(metric)));
    std::ranges::sort(groups);
    return {JobBlocker::Cause::Placement, summary_line(join(groups, ". ")), eval.create_time()};
}

// The scheduler does not look at such nodes, although they may be the only ones that meet the constraints, or
// that have room for a service. A batch job that waits for full nodes has its place in the queue.
std::string unavailable_nodes_note(const State& state, const model::Job& job, const model::Evaluation& eval) {
    const auto excluded = std::ranges::find_if(job.task_groups(), [&](const model::TaskGroup& group) {
        const auto failed = eval.failed_tg_allocs().find(group.name());
        if (failed == eval.failed_tg_allocs().end()) return false;
        return job.type() == model::kJobTypeService ||
               (failed->second.nodes_filtered() > 0 && failed->second.nodes_exhausted() == 0);
    });
    if (excluded == job.task_groups().end()) return "";
    GroupFeasibility feasibility(job, *excluded, &state);
    int64_t ineligible = 0, down = 0;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (!in_pool(job, *node)) return;
        ineligible += node->status() == model::kNodeStatusReady && !node_ready(*node);
        down += is_cut_off(node.get()) && in_datacenters(job, *node) && feasibility.reason(*node).empty();
    });
    const auto nodes_are = [](int64_t count) { return count == 1 ? "node is" : "nodes are"; };
    std::string note;
    if (down > 0) note += fmt::format(". {} suitable {} down or disconnected", down, nodes_are(down));
    if (ineligible > 0)
        note += fmt::format(". {} other {} draining or ineligible", ineligible, nodes_are(ineligible));
    return note.empty() ? note : note + "; see `drover node status`";
}

// Returns a sentence to append if the job needs Docker, and its nodes could run it without.
std::string docker_advice(const State& state, const model::Job& job, const model::Evaluation& eval) {
    const auto lacks_driver = [](const auto& group) {
        return std::ranges::any_of(group.second.constraint_filtered(), [](const auto& filter) {
            return model::label_kind(filter.first) == model::LabelKind::MissingDrivers;
        });
    };
    const auto uses_docker = [](const model::TaskGroup& group) {
        return std::ranges::contains(group.tasks(), model::kDockerDriver, &model::Task::driver);
    };
    if (std::ranges::none_of(eval.failed_tg_allocs(), lacks_driver) ||
        std::ranges::none_of(job.task_groups(), uses_docker))
        return "";
    bool has_docker = false, has_oci = false;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        if (!in_pool(job, *node)) return;
        for (const auto& [name, driver] : node->drivers()) {
            has_docker |= name == model::kDockerDriver && driver.detected();
            has_oci |= name == model::kOciDriver && driver.healthy();
        }
    });
    if (has_docker || !has_oci) return "";
    return R"(. No node has Docker: write driver = "oci", or set docker_driver = "oci" in the nodes' client block)";
}

JobBlocker diagnose_placement(const State& state, const model::Job& job) {
    // System and sysbatch jobs need no blocked evaluation.
    if (!model::runs_on_every_node(job.type()) &&
        !std::ranges::contains(state.job_evals(job.namespace_(), job.id()), model::kEvalStatusBlocked,
                               &model::Evaluation::status))
        return {};
    const auto latest = latest_failed_placement(state, job);
    if (!latest) return {JobBlocker::Cause::Placement, "Waiting for capacity", job.submit_time()};
    auto diagnosis = diagnose_evaluation(*latest);
    diagnosis.description += docker_advice(state, job, *latest) + unavailable_nodes_note(state, job, *latest);
    return diagnosis;
}

JobBlocker diagnose_checks(const State& state, const model::Job& job) {
    for (const auto& service : failing_services(state, job))
        for (const auto& check : service->checks()) {
            if (check.status() != model::kServiceCritical) continue;
            const auto text =
                model::failing_check_text(service->service_name(), check.name(), check.output());
            return {JobBlocker::Cause::Check, summary_line(text), 0, service->alloc_id(),
                    service->task_name()};
        }
    for (const auto& record : state.job_allocs(job.namespace_(), job.id()))
        if (has_failing_check(*record))
            return {JobBlocker::Cause::Check, summary_line(serving_of(state, *record).failing_check()), 0,
                    std::string(record->brief.id)};
    return {};
}

// Returns true if the allocation is one of those that `health` counts as failed, unknown or restarting.
bool impairs(const model::JobHealth& health, const AllocRecord& record) {
    const auto& alloc = record.brief;
    if (!alloc.server_terminal && timed_out(record)) return health.failed() > 0;
    if (alloc.server_terminal || alloc.over) return false;
    if (alloc.client_status == model::kAllocClientFailed) return health.failed() > 0;
    if (alloc.client_status == model::kAllocClientUnknown) return health.unknown() > 0;
    return awaits_restart(record);
}

JobBlocker diagnose_own_health(const State& state, const model::Job& job, const model::JobHealth& health) {
    const bool impaired = is_impaired(health.status());
    if (!impaired && health.status() != "waiting" && health.status() != "skipped" && health.unhealthy() == 0)
        return {};
    if (const auto hold = dependency_hold(state, job); !hold.empty())
        return {JobBlocker::Cause::Dependency, summary_line(hold), job.submit_time()};
    if (!impaired && has_held_work(state.summary(job.namespace_(), job.id()).get()))
        return {JobBlocker::Cause::Dependency,
                summary_line("The job is held. To let it start, run: drover job release " + job.id()),
                job.submit_time()};
    const auto key = Jobs::key(job);
    auto found =
        diagnose_latest(state, key, [&](const AllocRecord& record) { return impairs(health, record); });
    if (found.description.empty()) found = diagnose_checks(state, job);
    if (found.description.empty() && health.queued() > 0) found = diagnose_placement(state, job);
    if (!found.description.empty() || !impaired) return found;
    // The scheduler may have stopped the allocation that failed, as it does in a gang.
    found = diagnose_latest(state, key, [](const AllocRecord& record) {
        return record.brief.client_terminal &&
               (!record.brief.over ||
                (record.brief.server_terminal && record.alloc->next_allocation().empty() &&
                 (record.alloc->desired_status() == model::kAllocDesiredEvict ||
                  record.brief.stop_reason == model::STOP_NODE_LOST)));
    });
    if (!found.description.empty()) return found;
    return {JobBlocker::Cause::Allocation,
            fmt::format("{} of {} allocation{} running or complete", health.running() + health.complete(),
                        health.desired(), health.desired() == 1 ? " is" : "s are")};
}

}  // namespace

EvalPtr latest_failed_placement(const State& state, const model::Job& job) {
    EvalPtr latest;
    for (const auto& eval : state.job_evals(job.namespace_(), job.id())) {
        // An evaluation is cancelled after the one that supersedes it is stored.
        if (eval->status() == model::kEvalStatusCancelled || eval->failed_tg_allocs().empty()) continue;
        if (!latest || eval->modify_index() > latest->modify_index()) latest = eval;
    }
    return latest;
}

JobBlocker diagnose_job(const State& state, const model::Job& job, const model::JobHealth& health) {
    if (is_impaired(health.last_run_status())) {
        const auto run = state.job(job.namespace_(), health.last_run_id());
        return diagnose_own_health(state, *run, job_health(state, *run));
    }
    return diagnose_own_health(state, job, health);
}

JobBlocker diagnose_deployment(const State& state, const model::Deployment& deployment) {
    auto found = diagnose_latest(state, job_key(deployment.namespace_(), deployment.job_id()),
                                 [&](const AllocRecord& record) {
                                     return record.brief.deployment_id == deployment.id() &&
                                            (record.brief.client_status == model::kAllocClientFailed ||
                                             stopped_while_crashing(record));
                                 });
    for (const auto& eval : state.job_evals(deployment.namespace_(), deployment.job_id()))
        if (found.description.empty() && eval->deployment_id() == deployment.id() &&
            !eval->failed_tg_allocs().empty())
            found = diagnose_evaluation(*eval);
    return found;
}

}  // namespace drover::server
