// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/alloc_machine.h"

#include <algorithm>

#include "agent/alloc/serving.h"
#include "agent/task/events.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "model/clock_skew.h"
#include "model/endings.h"

namespace drover::agent {
namespace {

constexpr int64_t kCleanupRetryNsMax = 5 * kMinute;
constexpr int64_t kCleanupRetryNs = 5 * kSecond;

}  // namespace

AllocActions AllocMachine::step(const AllocInput& input, std::vector<TaskView> tasks, int64_t now_ns) {
    tasks_ = std::move(tasks);
    now_ns_ = now_ns;
    sent_ = false;
    actions_.clear();
    std::visit([this](const auto& event) { on(event); }, input);
    return std::move(actions_);
}

// Nothing needs to be stored: from an older record, the next agent computes the same step.
void AllocMachine::follow_clock(const std::string& boot_id, int64_t boot_time_ns, int64_t now_ns) {
    const bool same_boot = record_.boot_time_ns() != 0 && record_.clock_boot_id() == boot_id;
    const int64_t step_ns = boot_time_ns - record_.boot_time_ns();
    if (same_boot && !model::is_skewed(step_ns)) return;
    record_.set_clock_boot_id(boot_id);
    record_.set_boot_time_ns(boot_time_ns);
    if (!same_boot) return;
    const auto moved = [&](int64_t at_ns) { return at_ns == 0 ? 0 : at_ns + step_ns; };
    record_.set_first_started_at_ns(moved(record_.first_started_at_ns()));
    record_.set_stop_wanted_at_ns(moved(record_.stop_wanted_at_ns()));
    record_.set_urgent_since_ns(moved(record_.urgent_since_ns()));
    retry_at_ns_ = moved(retry_at_ns_);
    timer_at_ns_ = 0;
    watched_since_ns_ = now_ns;
}

ClientStatus AllocMachine::status(const std::vector<TaskView>& tasks) const {
    if (tasks.empty()) return {"failed", fmt::format("failed to setup alloc: {}", spec_.error)};
    const auto cause = end_cause(tasks);
    if (cause == model::END_TIMED_OUT) return {"complete", std::string(model::kTimeLimitExceeded)};
    if (cause == model::END_SUCCEEDED) return {"complete", "All tasks have completed"};
    // Older servers would take a complete allocation for finished work.
    if (cause == model::END_DISCONNECTED)
        return {"failed", "Stopped because no server answered (stop_on_client_after)"};
    auto status = client_status(tasks);
    // Servers apply a group's `disconnect` block only to allocations that were running when the node left.
    const bool started = std::ranges::any_of(tasks, &TaskView::started_at_ns);
    if (shutdown_ && started && status.status == "pending")
        return {"running", "Interrupted by a node shutdown"};
    return status;
}

void AllocMachine::write_status(const std::vector<TaskView>& tasks, model::Allocation& report) const {
    auto current = status(tasks);
    report.set_client_status(std::move(current.status));
    report.set_client_description(std::move(current.description));
    report.set_end_cause(end_cause(tasks));
    // Batch work reports only that it has no process after a reboot, so that a running duplicate is kept.
    const auto is_gone = [](const TaskView& task) { return task.running && task.rebooted; };
    report.clear_serving();
    if (!spec_.serving_checks && std::ranges::none_of(tasks, is_gone)) return;
    auto seen = tasks;
    for (auto& task : seen) task.restarting = restarting(task) || shutdown_.has_value();
    *report.mutable_serving() = assess_serving(seen, checks_, spec_.serving_checks.value_or(0));
}

bool AllocMachine::serving(const std::vector<TaskView>& tasks) const {
    if (shutdown_) return false;
    return !spec_.stop && wanted() == Wanted::Run && std::ranges::any_of(tasks, [](const TaskView& task) {
        return task.role == TaskRole::Main && !task.dead && !task.killing && !task.paused;
    });
}

// ---- setup

void AllocMachine::on(const alloc_event::Begin& begin) {
    if (phase_ != Phase::Waiting) return;
    watched_since_ns_ = now_ns_;
    record_.set_boot_id(begin.boot_id);
    start_gang_clock(begin.received_at_ns);
    phase_ = Phase::Storing;
    persist();
}

void AllocMachine::on(const alloc_event::Restarted&) {
    watched_since_ns_ = now_ns_;
    contacted_ = contacted_ || spec_.starts_offline;
    // An older agent's record has no cause. If the time limit made its stop urgent, that was it.
    if (const int64_t at = deadline(now_ns_); !stopping() && at != 0 && record_.urgent_since_ns() >= at)
        record_.set_stop_cause(model::END_TIMED_OUT);
    if (all_dead(tasks_) && record_.restart().tasks().empty()) return end();
    const bool intact = std::all_of(tasks_.begin(), tasks_.end(), [](const TaskView& task) {
        return task.dead || (task.steady && !task.rebooted);
    });
    if (intact) return prepare_hooks();
    // Build the directories again. They may be incomplete, or a reboot may have removed their tmpfs mounts.
    build_dirs();
}

void AllocMachine::on(const alloc_event::Stored&) {
    if (phase_ == Phase::Storing) build_dirs();
}

void AllocMachine::build_dirs() {
    phase_ = Phase::Building;
    actions_.emplace_back(alloc_action::BuildDirs{});
}

void AllocMachine::on(const alloc_event::DirsBuilt& built) {
    if (phase_ != Phase::Building) return;
    if (!built.error.empty()) {
        record_.set_setup_error(built.error);
        for (const auto& task : tasks_)
            if (!task.begun) send(task.name, task_event::Note{events::node_not_prepared(now_ns_)});
    }
    prepare_hooks();
}

void AllocMachine::prepare_hooks() {
    if (!record_.setup_error().empty() || stopped_before_start()) return go_live();
    phase_ = Phase::Setup;
    actions_.emplace_back(alloc_action::PrepareHooks{});
}

void AllocMachine::on(const alloc_event::HooksReady& ready) {
    if (phase_ == Phase::Setup) {
        // A hook error does not fail an allocation that has already run: after a reboot, dockerd may not be
        // up yet. Each task start retries the hooks, under the task's restart policy.
        if (!ready.error.empty() && !has_run() && !stopped_before_start())
            record_.set_setup_error(ready.error);
        // Restart the healthy_deadline clock, since the hooks may have waited for a previous allocation.
        if (!has_run()) watched_since_ns_ = now_ns_;
        return go_live();
    }
    if (hooks_ != Hooks::Renewing) return;
    hooks_ = Hooks::Ready;
    actions_.emplace_back(alloc_action::ResumeStarts{
        ready.error.empty() ? std::string() : fmt::format("{}: {}", lost_, ready.error)});
    evaluate();
}

void AllocMachine::go_live() {
    phase_ = Phase::Live;
    if (shutdown_) prevent_starts();
    for (const auto& task : tasks_) send(task.name, task_event::Restarted{});
    forbid_starts();
    if (contacted_) on(alloc_event::ServerContact{});
    report_invalid_schedules();
    evaluate();
}

// ---- running tasks

void AllocMachine::on(const alloc_event::TasksChanged& changed) {
    checks_ = changed.checks;
    evaluate();
}

void AllocMachine::on(const alloc_event::TimerFired&) {
    timer_at_ns_ = 0;
    evaluate();
}

void AllocMachine::evaluate() {
    if (sent_) return;
    wake_at_ns_ = 0;
    const bool retry = retry_at_ns_ != 0 && due(retry_at_ns_);
    if (retry) retry_at_ns_ = 0;
    if (phase_ == Phase::Live) {
        evaluate_tasks();
    } else if (phase_ == Phase::Stuck || phase_ == Phase::Ended) {
        report();
        if (retry) actions_.emplace_back(alloc_action::StopHooks{});
    }
    if (phase_ == Phase::Ended && destroyed_) {
        phase_ = Phase::Removing;
        actions_.emplace_back(alloc_action::Remove{});
    } else if (phase_ == Phase::Removing && retry) {
        actions_.emplace_back(alloc_action::Remove{});
    }
    if (sent_ || wake_at_ns_ == 0 || wake_at_ns_ == timer_at_ns_) return;
    timer_at_ns_ = wake_at_ns_;
    actions_.emplace_back(alloc_action::ArmTimer{wake_at_ns_ - now_ns_});
}

void AllocMachine::evaluate_tasks() {
    if (!record_.setup_error().empty()) {
        const auto why = fmt::format("failed to setup alloc: {}", record_.setup_error());
        for (const auto& task : tasks_)
            if (!task.begun) send(task.name, task_event::Abort{events::setup_failure(now_ns_, why)});
    }
    if (sent_) return;
    if (shutdown_) return advance_shutdown(*shutdown_);
    apply_schedules();
    if (!sent_) give_back_if_overdue();
    if (sent_) return;
    advance_stop();
    update_stage();
    renew_hooks();
    advance_restart();
    if (sent_) return;
    coordinate_tasks();
    if (sent_) return;
    check_health();
    if (sent_) return;
    if (all_dead(tasks_)) return end();
    report();
}

void AllocMachine::coordinate_tasks() {
    if (stop_step_ == StopStep::Waiting) return;
    auto seen = tasks_;
    for (auto& task : seen) {
        task.restarting = restarting(task);
        if (shutdown_ && task.role != TaskRole::Poststop) task.paused = true;  // keeps its gate closed
    }
    const auto decision = coordinate(seen, wanted());
    for (const auto& name : decision.start) send(name, task_event::GateOpened{});
    if (!decision.kill.empty()) notify_hooks(Stage::BeforeKill);
    for (const auto& order : decision.kill) {
        task_event::Kill kill;
        if (order.why == KillOrder::Why::SiblingFailed)
            kill.reasons.push_back(events::sibling_failed(now_ns_, order.sibling));
        if (order.why == KillOrder::Why::LeaderDead) kill.reasons.push_back(events::leader_dead(now_ns_));
        if (order.why == KillOrder::Why::MainDead) kill.reasons.push_back(events::main_dead(now_ns_));
        kill.no_shutdown_delay = spec_.no_shutdown_delay;
        send(order.task, kill);
    }
}

void AllocMachine::check_health() {
    if (record_.deployment_status().has_healthy() || spec_.deployment_status.has_healthy()) return;
    if (!spec_.health || wanted() != Wanted::Run) return;
    const auto verdict = assess_health(*spec_.health, tasks_, checks_, watched_since_ns_, now_ns_);
    if (!verdict.healthy) {
        due(verdict.next_at_ns);
        return;
    }
    auto& status = *record_.mutable_deployment_status();
    status = spec_.deployment_status;
    status.set_healthy(*verdict.healthy);
    status.set_timestamp(now_ns_);
    persist();
    if (*verdict.healthy) return;
    for (const auto& task : tasks_)
        send(task.name, task_event::Note{events::alloc_unhealthy(now_ns_, verdict.why)});
}

// ---- external events

void AllocMachine::on(const alloc_event::Updated& updated) {
    const bool other_deployment = updated.spec.deployment_id != spec_.deployment_id;
    spec_ = updated.spec;
    if (other_deployment) {
        record_.clear_deployment_status();
        watched_since_ns_ = now_ns_;
    }
    persist();
    if (phase_ == Phase::Setup && stopped_before_start()) actions_.emplace_back(alloc_action::CancelHooks{});
    if (phase_ != Phase::Live) return evaluate();
    actions_.emplace_back(alloc_action::NotifyHooks{Stage::Updated});
    forbid_starts();
    if (spec_.no_shutdown_delay)  // end the shutdown delay of tasks that are already being killed
        for (const auto& task : tasks_)
            if (task.killing) send(task.name, task_event::Kill{{}, true});
    evaluate();
}

void AllocMachine::on(const alloc_event::ServerContact&) {
    contacted_ = true;
    if (phase_ != Phase::Live) return;
    for (const auto& task : tasks_) send(task.name, task_event::ServerContact{});
}

void AllocMachine::on(const alloc_event::Acknowledged& acknowledged) {
    // An acknowledgement is final only if the allocation has terminated. Check the phase as well as the
    // status, because the status becomes "failed" as soon as one task fails.
    const bool end_reported = phase_ == Phase::Stuck || phase_ == Phase::Ended;
    const bool final =
        end_reported && (spec_.reported || acknowledged.client_status == status(tasks_).status);
    if (record_.acknowledged() == final) return;
    record_.set_acknowledged(final);
    persist();
    if (final) actions_.emplace_back(alloc_action::Settled{});
}

void AllocMachine::on(const alloc_event::Hurry&) {
    hurried_ = true;
    evaluate();
}

void AllocMachine::on(const alloc_event::Destroy&) {
    destroyed_ = true;
    if (phase_ == Phase::Setup && stopped_before_start()) actions_.emplace_back(alloc_action::CancelHooks{});
    evaluate();
}

// ---- termination

void AllocMachine::end() {
    // The servers may replace an allocation that has ended, so the next agent must not carry out a restart.
    if (!record_.restart().tasks().empty()) {
        record_.clear_restart();
        persist();
    }
    // The termination time is persisted only after a server acknowledges the terminal status. Until then, a
    // restarted agent runs end() again.
    if (record_.terminal_at_ns() == 0) record_.set_terminal_at_ns(now_ns_);
    phase_ = Phase::Ending;
    actions_.emplace_back(alloc_action::StopHooks{});
}

void AllocMachine::on(const alloc_event::HooksStopped& stopped) {
    if (phase_ != Phase::Ending && phase_ != Phase::Stuck) return;
    if (stopped.error.empty()) {
        phase_ = Phase::Ended;
    } else {
        phase_ = Phase::Stuck;
        retry_at_ns_ = now_ns_ + backoff_delay(kCleanupRetryNs, kCleanupRetryNsMax, stop_retries_++);
    }
    evaluate();
}

void AllocMachine::on(const alloc_event::Removed& removed) {
    if (phase_ != Phase::Removing) return;
    if (!removed.error.empty()) {
        retry_at_ns_ = now_ns_ + kCleanupRetryNs;
        return evaluate();
    }
    phase_ = Phase::Gone;
    actions_.emplace_back(alloc_action::Release{});
}

// ---- helpers

void AllocMachine::send(const std::string& task, TaskInput input) {
    actions_.emplace_back(alloc_action::SendToTask{task, std::move(input)});
    sent_ = true;
}

void AllocMachine::report() {
    if (!record_.acknowledged()) actions_.emplace_back(alloc_action::Report{});
}

void AllocMachine::persist() {
    if (phase_ == Phase::Waiting || phase_ >= Phase::Removing)
        return;  // no record yet, or it is being erased
    actions_.emplace_back(alloc_action::Persist{record_});
}

bool AllocMachine::due(int64_t at_ns) {
    if (now_ns_ >= at_ns) return true;
    wake_at_ns_ = wake_at_ns_ == 0 ? at_ns : std::min(wake_at_ns_, at_ns);
    return false;
}

bool AllocMachine::has_run() const {
    return std::any_of(tasks_.begin(), tasks_.end(),
                       [](const TaskView& task) { return task.begun || task.started_at_ns != 0; });
}

bool AllocMachine::stopped_before_start() const {
    return (spec_.stop || destroyed_ || stopping()) && !has_run();
}

}  // namespace drover::agent
