// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/job_diagnosis.h"

#include "base/strings.h"
#include "model/check_text.h"
#include "model/endings.h"
#include "model/status.h"
#include "server-lite/state/attempts.h"
#include "server-lite/state/dependencies.h"
#include "server-lite/state/job_health.h"
#include "server-lite/state/node_pools.h"
#include "server-lite/state/restore.h"
#include "server-lite/state/runs.h"

namespace drover::server {
namespace {

constexpr size_t kSummaryBytesMax = 400;

// Returns the event at `index`, or the restart request that caused it, such as that of `check_restart`.
const model::TaskEvent& root_cause(const model::TaskState& task, int index) {
    if (task.events(index).type() == "Terminated")
        for (int i = index - 1; i >= 0 && task.events(i).type() != "Started"; --i)
            if (task.events(i).type() == "Restart Signaled") return task.events(i);
    return task.events(index);
}

// Returns the event that explains a task's latest failure, or null. The restart policy's decision directly
// follows that event.
const model::TaskEvent* failure_event(const model::TaskState& task) {
    for (int i = task.events_size() - 1; i >= 0; --i) {
        const auto& event = task.events(i);
        if (event.type() == "Not Restarting" || (event.start_delay() > 0 && !task.failed()))
            return &root_cause(task, std::max(0, i - 1));
        if (event.fails_task()) return &event;
    }
    return nullptr;
}

std::string failure_text(const model::TaskEvent& event) {
    if (event.type() != "Terminated") return "failed: " + event.display_message();
    // A driver that cannot get the exit status reports an error, and leaves the code at 0.
    if (event.exit_code() == 0 && event.signal() == 0)
        return event.message().empty() ? "exited with code 0, but is expected to keep running"
                                       : "failed: " + event.message();
    const auto text = event.signal() != 0 ? fmt::format("was killed by signal {}", event.signal())
                                          : fmt::format("exited with code {}", event.exit_code());
    return event.message().empty() ? text : fmt::format("{} ({})", text, event.message());
}

// Returns true if the allocation was stopped during a crash loop, before its deployment found it healthy.
bool stopped_while_crashing(const AllocRecord& record) {
    if (record.brief.deployment_id.empty() || record.brief.healthy.value_or(false) ||
        record.brief.client_status != model::kAllocClientComplete)
        return false;
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    return std::ranges::any_of(alloc.task_states(),
                               [](const auto& task) { return failure_event(task.second) != nullptr; });
}

// Diagnoses the most recently modified allocation of a job that `matches`.
JobBlocker diagnose_latest(const State& state, const std::string& key,
                           const std::function<bool(const AllocRecord&)>& matches) {
    AllocPtr latest;
    state.allocs.each_in(Allocs::ByJob, key, [&](const AllocPtr& record) {
        if ((!latest || record->brief.modify_index > latest->brief.modify_index) && matches(*record))
            latest = record;
    });
    return latest ? diagnose_alloc(*latest) : JobBlocker();
}

std::string exhaustion_text(const std::string& dimension) {
    if (dimension.starts_with("devices: ")) return "not enough free devices";
    return dimension.find(' ') == std::string::npos ? "not enough " + dimension : dimension;
}

// Names the unhealthy drivers, which the filter label "missing drivers" includes. Omits their health
// descriptions, because those are shown only to tokens that may read nodes.
std::string filter_text(const model::AllocationMetric& metric, const std::string& label) {
    if (label != "missing drivers") return label;
    std::vector<std::string> unhealthy;
    for (const auto& shortage : metric.shortages())
        if (shortage.what().starts_with("driver ") &&
            std::ranges::any_of(shortage.found(), [](const auto& s) { return s.starts_with("unhealthy"); }))
            unhealthy.push_back("unhealthy " + shortage.what());
    if (unhealthy.empty()) return label;
    return fmt::format("{} (`drover job status` shows why)", join(unhealthy, " or "));
}

JobBlocker diagnose_evaluation(const model::Evaluation& eval) {
    std::vector<std::string> groups;
    for (const auto& [group, metric] : eval.failed_tg_allocs())
        groups.push_back(fmt::format("Cannot place group \"{}\": {}", group, placement_obstacles(metric)));
    std::ranges::sort(groups);
    return {JobBlocker::Cause::Placement, summary_line(join(groups, ". ")), eval.create_time()};
}

// The scheduler does not look at such nodes, although they may be the only ones that meet the constraints.
std::string ineligible_nodes_note(const State& state, const model::Job& job, const model::Evaluation& eval) {
    const auto all_excluded = [](const auto& group) {
        return group.second.nodes_filtered() > 0 && group.second.nodes_exhausted() == 0;
    };
    if (std::ranges::none_of(eval.failed_tg_allocs(), all_excluded)) return "";
    int64_t count = 0;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        count += in_pool(job, *node) && node->status() == model::kNodeStatusReady && !node_ready(*node);
    });
    return count == 0 ? ""
                      : fmt::format(". {} other {} draining or ineligible; see `drover node status`", count,
                                    count == 1 ? "node is" : "nodes are");
}

JobBlocker diagnose_placement(const State& state, const model::Job& job) {
    EvalPtr latest;
    bool blocked = model::runs_on_every_node(job.type());  // these need no blocked evaluation
    for (const auto& eval : state.job_evals(job.namespace_(), job.id())) {
        // An evaluation is cancelled after the one that supersedes it is stored.
        if (eval->status() == model::kEvalStatusCancelled) continue;
        blocked = blocked || eval->status() == model::kEvalStatusBlocked;
        if (!eval->failed_tg_allocs().empty() && (!latest || eval->modify_index() > latest->modify_index()))
            latest = eval;
    }
    if (!blocked) return {};
    if (!latest) return {JobBlocker::Cause::Placement, "Waiting for capacity", job.submit_time()};
    auto diagnosis = diagnose_evaluation(*latest);
    diagnosis.description += ineligible_nodes_note(state, job, *latest);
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

std::string placement_obstacles(const model::AllocationMetric& metric) {
    if (!metric.shortages().empty() && metric.shortages(0).what() == kRestoreShortage)
        return fmt::format("waiting since the restore for {}", fmt::join(metric.shortages(0).found(), ", "));
    std::vector<std::string> reasons;
    for (const auto& limit : metric.quota_exhausted()) reasons.push_back("quota limit reached: " + limit);
    for (const auto& [dimension, nodes] : metric.dimension_exhausted())
        reasons.push_back(exhaustion_text(dimension));
    // Constraints are the obstacle only if no node meets them.
    if (reasons.empty())
        for (const auto& [constraint, nodes] : metric.constraint_filtered())
            reasons.push_back(fmt::format("{} node{} excluded by {}", nodes, nodes == 1 ? "" : "s",
                                          filter_text(metric, constraint)));
    std::ranges::sort(reasons);
    for (const auto& shortage : metric.shortages())
        for (const auto& found : shortage.found())
            if (found.starts_with(kClaimedElsewhere) && !found.ends_with("is ready"))
                return fmt::format(
                    "{} is {}. Bring that node back, or give up the data with `drover volume claim delete`",
                    shortage.what(), found);
    if (!reasons.empty()) return join(reasons, "; ");
    return metric.nodes_evaluated() == 0 ? "no eligible node is available" : "not enough capacity";
}

std::string summary_line(std::string_view text) {
    text = trim(text);
    auto line = valid_utf8(std::string(text.substr(0, kSummaryBytesMax)));
    std::ranges::replace_if(
        line, [](unsigned char c) { return c < ' '; }, ' ');
    return text.size() > kSummaryBytesMax ? line + "..." : line;
}

// Blames the task that failed first, since its failure stops the others.
JobBlocker diagnose_alloc(const AllocRecord& record) {
    const auto alloc = record.alloc.without(kAllocMetrics | kAllocResources);
    JobBlocker found{JobBlocker::Cause::Allocation,
                     fmt::format("Allocation {:.8} is {}", alloc.id(), alloc.client_status()),
                     alloc.modify_time(), alloc.id()};
    if (timed_out(record))
        found.description = fmt::format("Allocation {:.8} reached its time limit", alloc.id());
    else if (alloc.desired_status() == model::kAllocDesiredEvict)
        found.description = fmt::format("Allocation {:.8} was preempted", alloc.id());
    else if (model::stop_reason(alloc) == model::STOP_NODE_LOST)
        found.description = fmt::format("Allocation {:.8} was lost, because node {:?} went down", alloc.id(),
                                        alloc.node_name());
    else if (!alloc.client_description().empty())
        found.description += ": " + alloc.client_description();
    const bool crashed = stopped_while_crashing(record);
    for (const auto& [name, task] : alloc.task_states()) {
        const auto* event = task.failed() || crashed || awaits_restart(task) ? failure_event(task) : nullptr;
        // The name breaks ties, because the order of a map differs between servers.
        if (!event ||
            (!found.task.empty() && std::pair(event->time(), name) > std::pair(found.time, found.task)))
            continue;
        found.task = name;
        found.time = event->time();
        found.description = fmt::format("Task \"{}\" {}", name, failure_text(*event));
        if (!task.failed() && !crashed)
            found.description += fmt::format("; restart {} is pending", task.restarts());
    }
    found.description = summary_line(found.description);
    return found;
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
