// SPDX-License-Identifier: Apache-2.0
// The one sequence in which an allocation stops, whatever the cause: forbid starts, deregister services, wait
// for the shutdown delay, signal the tasks in order, and run the poststop tasks. An urgent stop has a
// deadline, at which all remaining tasks are signalled at once.
#include <algorithm>

#include "agent/alloc/alloc_machine.h"
#include "agent/task/events.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kNodeWaitMaxNs = 5 * kMinute;

}  // namespace

Wanted AllocMachine::wanted() const {
    if (destroyed_ || skips_poststop_ || spec_.reported) return Wanted::Abandon;
    return stopping() ? Wanted::Stop : Wanted::Run;
}

// The first cause stays. Nothing interrupts or times out tasks that are already ending by themselves.
void AllocMachine::request_stop(model::EndCause cause) {
    if (stopping()) return;
    record_.set_stop_cause(has_run() && is_ending(tasks_, Wanted::Run) ? model::END_STOPPED : cause);
    persist();
}

void AllocMachine::on(const alloc_event::ServersSilent& silent) {
    const int64_t limit = spec_.stop_on_client_after_ns;
    if (limit == 0 || silent.for_ns < limit || phase_ > Phase::Live || stopping() || spec_.stop) return;
    // After an outage, new work can arrive before the next heartbeat is answered.
    if (const int64_t age = now_ns_ - silent.received_at_ns; age >= 0 && age < limit) return;
    request_stop(model::END_DISCONNECTED);
    if (phase_ == Phase::Setup && stopped_before_start()) actions_.emplace_back(alloc_action::CancelHooks{});
    if (phase_ == Phase::Live) forbid_starts();
    evaluate();
}

// Frees the resources of work that this node cannot start. Once a task has started, its files may be the only
// copy of its work, so the allocation keeps waiting.
void AllocMachine::give_back_if_overdue() {
    const auto is_untouched = [](const TaskView& task) {
        return task.started_at_ns == 0 && !task.held && !task.killing && !task.dead;
    };
    if (!spec_.may_give_back || stopping() || !std::ranges::all_of(tasks_, is_untouched)) return;
    const auto overdue = std::ranges::find_if(tasks_, [this](const TaskView& task) {
        return !task.node_wait.empty() && due(task.node_wait_since_ns + kNodeWaitMaxNs);
    });
    if (overdue == tasks_.end()) return;
    const auto why = fmt::format("returned to the queue after {}: {}", format_duration(kNodeWaitMaxNs),
                                 overdue->node_wait);
    // The failure is stored first, or after a crash the others' ends would look like a success.
    send(overdue->name, task_event::Kill{{events::as_node_fault(
                            events::as_interruption(events::setup_failure(now_ns_, why)))}});
    for (const auto& task : tasks_)
        if (task.name != overdue->name) send(task.name, task_event::Kill{});
}

void AllocMachine::forbid_starts() {
    if (spec_.stop || destroyed_) request_stop(spec_.timed_out ? model::END_TIMED_OUT : model::END_STOPPED);
    if (!stopping() || stop_step_ != StopStep::None) return;
    stop_step_ = StopStep::Waiting;
    skips_poststop_ = !has_run();
    for (const auto& task : tasks_) {
        if (task.dead || task.role == TaskRole::Poststop) continue;
        if (record_.stop_cause() == model::END_DISCONNECTED)
            send(task.name, task_event::Note{events::cut_off(now_ns_, spec_.stop_on_client_after_ns)});
        send(task.name, task_event::ForbidStart{});
    }
}

// From StopStep::Signalling on, coordinate_tasks() does the rest.
void AllocMachine::advance_stop() {
    apply_time_limit();
    forbid_starts();
    if (!stopping() || sent_ || all_dead(tasks_)) return;
    if (stop_step_ == StopStep::Waiting && (destroyed_ || !awaits_preemption_warning())) {
        notify_hooks(Stage::BeforeKill);
        int64_t began_ns = record_.stop_wanted_at_ns();
        const bool ends_anyway =
            destroyed_ || work_succeeded(tasks_) || std::ranges::any_of(tasks_, &TaskView::failed);
        if (ends_anyway || shutdown_delay_is_over(began_ns)) stop_step_ = StopStep::Signalling;
        if (began_ns != record_.stop_wanted_at_ns()) {
            record_.set_stop_wanted_at_ns(began_ns);
            persist();
        }
    }
    const bool urgent = spec_.urgent_stop || hurried_ || destroyed_ || record_.urgent_since_ns() != 0;
    if (urgent && !skips_poststop_ && stop_step_ != StopStep::CutShort &&
        due(urgent_since() + spec_.urgent_stop_timeout_ns))
        cut_stop_short();
}

// Sets `began_ns` when the delay begins.
bool AllocMachine::shutdown_delay_is_over(int64_t& began_ns) {
    const int64_t delay = spec_.shutdown_delay_ns;
    const auto is_running = [](const TaskView& task) { return task.held && task.role != TaskRole::Poststop; };
    if (delay == 0 || std::ranges::none_of(tasks_, is_running)) return true;
    const auto announce = [&](const model::TaskEvent& event) {
        for (const auto& task : tasks_)
            if (is_running(task)) send(task.name, task_event::Note{event});
    };
    if (spec_.no_shutdown_delay) {
        if (began_ns != 0 && stopping() && !shutdown_)
            announce(events::skipping_shutdown_delay(now_ns_, delay));
        return true;
    }
    if (began_ns == 0) {
        began_ns = now_ns_;
        announce(events::waiting_shutdown_delay(now_ns_, delay));
    }
    return due(began_ns + delay);
}

int64_t AllocMachine::urgent_since() {
    if (record_.urgent_since_ns() == 0) {
        record_.set_urgent_since_ns(now_ns_);
        persist();
    }
    return record_.urgent_since_ns();
}

// Stops all tasks at once, so that their kill timeouts do not add up either.
void AllocMachine::cut_stop_short() {
    stop_step_ = StopStep::CutShort;
    notify_hooks(Stage::BeforeKill);
    for (const auto& task : tasks_) {
        if (task.dead) continue;
        send(task.name, task_event::Note{events::stop_cut_short(now_ns_, spec_.urgent_stop_timeout_ns)});
        send(task.name, task_event::Kill{{}, true});
    }
}

model::EndCause AllocMachine::end_cause(const std::vector<TaskView>& tasks) const {
    if (!all_dead(tasks)) return model::END_NONE;
    const bool unfinished = (stopping() || spec_.stop) && !work_succeeded(tasks);
    const auto cause = record_.stop_cause();
    if (unfinished && (cause == model::END_TIMED_OUT || cause == model::END_DISCONNECTED)) return cause;
    if (std::ranges::any_of(tasks, &TaskView::interrupted) && !work_succeeded(tasks))
        return model::END_INTERRUPTED;
    const auto has_failed = [](const TaskView& task) { return task.failed && !task.interrupted; };
    if (tasks.empty() || std::ranges::any_of(tasks, has_failed)) return model::END_FAILED;
    return unfinished ? model::END_STOPPED : model::END_SUCCEEDED;
}

}  // namespace drover::agent
