// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/alloc_spec.h"

#include <algorithm>

#include "agent/task/task_spec.h"
#include "model/endings.h"
#include "model/gang_lifecycle.h"
#include "model/interruption.h"
#include "model/status.h"

namespace drover::agent {
namespace {

// Counts the group and task checks that affect deployment health.
int count_checks(const model::TaskGroup& group) {
    int64_t count = 0;
    const auto take = [&count](const auto& services) {
        for (const auto& service : services)
            count += std::ranges::count_if(service.checks(),
                                           [](const auto& check) { return check.on_update() != "ignore"; });
    };
    take(group.services());
    // Each sidecar also has a default TCP check, unless the job disables it.
    count += std::ranges::count_if(group.services(), [](const auto& service) {
        return service.connect().has_sidecar_service() &&
               !service.connect().sidecar_service().disable_default_tcp_check();
    });
    for (const auto& task : group.tasks()) take(task.services());
    return static_cast<int>(count);
}

// Reads the health rules from the `update` or `migrate` block. Returns nullopt if the client does not track
// this allocation's health, as for a batch job or with health_check = "manual".
std::optional<HealthRules> health_rules(const model::Allocation& alloc, const model::TaskGroup& group) {
    const auto& type = alloc.job().type();
    if (type != model::kJobTypeService && type != model::kJobTypeSystem) return std::nullopt;
    HealthRules rules;
    const auto take = [&rules, &group](const auto& block) {
        if (block.has_min_healthy_time()) rules.min_healthy_ns = block.min_healthy_time();
        if (block.has_healthy_deadline()) rules.deadline_ns = block.healthy_deadline();
        if (block.health_check() != "task_states") rules.checks = count_checks(group);
        return block.health_check() != "manual";
    };
    bool automatic = false;
    if (!alloc.deployment_id().empty())
        automatic = take(group.has_update() ? group.update() : alloc.job().update());
    else if (group.has_migrate())
        automatic = take(group.migrate());
    if (!automatic) return std::nullopt;
    return rules;
}

}  // namespace

bool is_urgent_stop(const model::Allocation& alloc) {
    const auto& transition = alloc.desired_transition();
    return model::server_terminal(alloc) && (transition.urgent_stop() || transition.force_stop() ||
                                             alloc.desired_status() == model::kAllocDesiredEvict ||
                                             alloc.client_status() == model::kAllocClientLost);
}

bool has_final_report(const model::Allocation& alloc) {
    const auto is_dead = [](const auto& task) { return task.second.state() == model::kTaskStateDead; };
    const bool given_up =
        alloc.client_status() == model::kAllocClientLost || alloc.desired_transition().force_stop();
    return model::client_terminal(alloc) && !given_up && !alloc.task_states().empty() &&
           std::ranges::all_of(alloc.task_states(), is_dead);
}

bool has_reported_end(const model::Allocation& alloc) {
    return has_final_report(alloc) || std::ranges::any_of(alloc.task_states(), [](const auto& task) {
               return reported_end(task.second).has_value();
           });
}

void keep_final_report(const model::Allocation& alloc, model::Allocation& report) {
    if (!has_final_report(alloc)) return;
    report.set_client_status(alloc.client_status());
    report.set_client_description(alloc.client_description());
    report.set_end_cause(alloc.end_cause());
    report.set_node_fault(alloc.node_fault());
    *report.mutable_task_states() = alloc.task_states();
}

std::string awaited_allocation(const model::Allocation& alloc) {
    for (const auto& predecessor : alloc.handover().predecessors())
        if (predecessor.stopping()) return predecessor.alloc_id();
    // A stop can show here before it reaches the allocation's state machine.
    if (model::server_terminal(alloc))
        return alloc.awaited_allocations().empty() ? alloc.previous_allocation()
                                                   : alloc.awaited_allocations(0);
    return alloc.handover().awaited().empty() ? "" : alloc.handover().awaited(0);
}

AllocSpec make_alloc_spec(const model::Allocation& alloc, int64_t urgent_stop_timeout_ns) {
    AllocSpec spec;
    spec.reported = has_final_report(alloc);
    spec.stop = model::server_terminal(alloc) || spec.reported;
    spec.no_shutdown_delay = alloc.desired_transition().no_shutdown_delay();
    spec.urgent_stop = is_urgent_stop(alloc);
    spec.urgent_stop_timeout_ns = alloc.desired_transition().force_stop() ? 0 : urgent_stop_timeout_ns;
    spec.starts_offline = alloc.job().type() == model::kJobTypeSystem;
    spec.deployment_id = alloc.deployment_id();
    spec.deployment_status = alloc.deployment_status();
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    if (group == nullptr || group->tasks_size() == 0) {
        spec.error = fmt::format("job has no task group {:?}", alloc.task_group());
        return spec;
    }
    const bool inherits_disk = alloc.handover().resumes() ||
                               (group->ephemeral_disk().sticky() && !alloc.previous_allocation().empty());
    spec.may_give_back =
        alloc.job().type() == model::kJobTypeBatch && !inherits_disk && model::has_fault_requeue_left(alloc);
    spec.shutdown_delay_ns = group->shutdown_delay();
    spec.max_run_duration_ns = model::alloc_time_limit(alloc, *group);
    if (alloc.has_gang()) spec.placed_at_ns = alloc.create_time();
    spec.age_ns = alloc.handover().age_ns();
    spec.timed_out = model::stop_reason(alloc) == model::STOP_GANG_TIMED_OUT;
    spec.preempted = alloc.desired_status() == model::kAllocDesiredEvict;
    spec.stop_on_client_after_ns = group->disconnect().stop_on_client_after();
    spec.warning_signal = group->warning().signal();
    spec.warning_before_ns = group->warning().before();
    spec.health = health_rules(alloc, *group);
    if (!model::runs_to_completion(alloc.job().type()))
        spec.serving_checks = group->update().health_check() == "checks" ? count_checks(*group) : 0;
    for (const auto& task : group->tasks())
        if (task.has_schedule()) spec.schedules.emplace(task.name(), model::RunSchedule::of(task));
    return spec;
}

TaskView view_of(const model::Task& task, const TaskMachine& machine) {
    const auto& record = machine.record();
    const StopRequest stop = machine.stop_request();
    TaskView view;
    view.name = task.name();
    view.role = task_role(task.lifecycle().hook(), task.lifecycle().sidecar());
    view.leader = task.leader();
    view.begun = machine.begun();
    view.running = record.state().state() == model::kTaskStateRunning;
    // A poststop task that a shutdown started must finish before the others start again.
    view.restarting = stop.in_lifecycle_order() || (view.role == TaskRole::Poststop && stop.for_shutdown());
    view.dead = machine.dead();
    view.failed = machine.failed();
    view.killing = stop.kills();
    view.paused = machine.paused();
    view.by_operator = record.state().paused() == model::kPauseByOperator ||
                       record.state().paused() == model::kPauseOverruled;
    view.steady = record.phase() == client::RUNNING && !stop.restarts() && !machine.exited_earlier();
    view.attached = machine.attached();
    view.held = machine.holds_instance();
    view.rebooted = record.boot_id() != machine.spec().boot_id;
    view.started_at_ns = record.state().started_at();
    view.in_setup = record.phase() == client::SETUP;
    view.recovering = machine.recovering();
    view.interruptible = machine.interruptible();
    view.signalled = record.signalled();
    const auto cause = model::end_cause(record.state());
    view.succeeded = cause == model::END_SUCCEEDED;
    view.interrupted = cause == model::END_INTERRUPTED;
    view.resumes = record.resumes();
    if (const auto& wait = machine.node_wait()) {
        view.node_wait = wait->error;
        view.node_wait_since_ns = wait->since_ns;
    }
    if (const auto warned = record.hooks().find(kWarningStateKey); warned != record.hooks().end())
        view.warned = warned->second;
    return view;
}

}  // namespace drover::agent
