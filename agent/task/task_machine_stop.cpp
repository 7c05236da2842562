// SPDX-License-Identifier: Apache-2.0
// TaskMachine's ends that somebody asked for: kills, restarts and pauses, from the word to the driver that
// carries it out.
#include <algorithm>

#include "agent/task/events.h"
#include "agent/task/task_machine.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kStopRetryNs = 5 * kSecond;

}  // namespace

void TaskMachine::on(const task_event::ForbidStart&) {
    start_forbidden_ = true;
    if (!holds_instance() || (record_.phase() == client::STARTING && !recovering())) on(task_event::Kill{});
}

void TaskMachine::on(const task_event::Preempted&) {
    record_.set_signalled(true);
    persist();
}

void TaskMachine::on(const task_event::Kill& kill) {
    if (record_.phase() == client::DEAD) return;
    if (stop_.kills()) {
        if (kill.no_shutdown_delay) skip_shutdown_delay();
        return;
    }
    for (const auto& reason : kill.reasons) show(reason);
    request(StopRequest::Kill);
    record_.set_no_shutdown_delay(kill.no_shutdown_delay);
    switch (record_.phase()) {
        case client::WAITING:
        case client::DELAY:
        case client::LOST:
            return die();
        case client::SETUP:  // its end leads to DEAD; a restart would begin it anew
            if (!setup_running_) return die();
            persist();
            break;
        case client::STARTING:
            show(events::killing(tick_.now_ns, "Cancelling the task's start", spec_.kill_timeout_ns));
            persist();
            if (link_ == Link::None) stop_start();
            break;
        case client::STOPPING:  // a restart was under way; it becomes an end
            show(events::killing(tick_.now_ns, "", spec_.kill_timeout_ns));
            if (kill.no_shutdown_delay) skip_shutdown_delay();
            persist();
            break;
        case client::RUNNING:
            if (link_ == Link::Attached) return begin_stop();
            if (link_ == Link::Refused) {
                show(events::killing(tick_.now_ns, "", spec_.kill_timeout_ns));
                return end_instance();
            }
            persist();
            break;
        default:
            persist();
            break;
    }
    hurry_retry();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::Restart& restart) {
    const auto phase = record_.phase();
    const bool ended = phase == client::DELAY || (phase == client::DEAD && restart.all);
    // A restart must not replace a kill or a shutdown, or the task would start again.
    const bool restartable = phase == client::RUNNING && !stop_.kills() && !stop_.for_shutdown();
    if (start_forbidden_ || !(ended || restartable)) return;
    show(events::restart_signaled(tick_.now_ns, restart.reason));
    if (restart.counts && !ended)
        request(restart.all ? StopRequest::RestartAllAsFailure : StopRequest::RestartAsFailure);
    else
        request(restart.all ? StopRequest::RestartAll : StopRequest::Restart);
    if (ended) {
        record_.mutable_state()->set_failed(false);
        record_.mutable_state()->clear_finished_at();
        record_.set_start_failed(false);
        return decide();
    }
    stop_when_possible();
}

void TaskMachine::on(const task_event::Pause& pause) {
    if (dead() || stop_.kills()) return;
    record_.mutable_state()->set_paused(pause.state);
    show(paused() ? events::pausing(tick_.now_ns, pause.message)
                  : events::resuming(tick_.now_ns, pause.message));
    const auto phase = record_.phase();
    // Any other request ends the instance too, and the pause then holds back the next start.
    const bool keeps_running =
        (phase == client::STARTING || phase == client::RUNNING) && stop_.kind() == StopRequest::None;
    if (paused() && keeps_running) request(StopRequest::Restart);
    stop_when_possible();
}

// A task that is to begin again is stopped at once if it can be. Else the record says so, until it has
// started or its driver is back.
void TaskMachine::stop_when_possible() {
    if (record_.phase() == client::RUNNING && stop_.restarts()) {
        if (link_ == Link::Attached) return begin_stop();
        if (link_ == Link::Refused) return end_instance();
    }
    persist();
    hurry_retry();
    actions_.emplace_back(task_action::Report{});
}

// RUNNING or STOPPING, attached: shows the intention, waits for the shutdown delay, then asks the driver.
void TaskMachine::begin_stop() {
    if (exited_earlier_) return persist();  // its exit is about to be reported
    const bool first = record_.phase() != client::STOPPING;
    enter(client::STOPPING);
    stop_attempts_ = 0;
    if (first && stop_.kills()) show(events::killing(tick_.now_ns, "", spec_.kill_timeout_ns));
    // A task that is restarted for a failed check gets no requests anyway.
    const bool delay = spec_.shutdown_delay_ns > 0 && (stop_.kills() || !stop_.counts_as_failure());
    const int64_t wait_ns = std::max(delay ? spec_.shutdown_delay_ns : 0,
                                     stop_.kind() == StopRequest::Shutdown ? spec_.shutdown_notice_ns : 0);
    record_.set_stop_delayed(wait_ns == 0 || record_.no_shutdown_delay());
    if (delay && first) {
        show(record_.no_shutdown_delay()
                 ? events::skipping_shutdown_delay(tick_.now_ns, spec_.shutdown_delay_ns)
                 : events::waiting_shutdown_delay(tick_.now_ns, spec_.shutdown_delay_ns));
    }
    persist();
    actions_.emplace_back(task_action::Report{});
    if (record_.stop_delayed()) {
        send_stop();
    } else {
        actions_.emplace_back(task_action::ArmTimer{wait_ns});
    }
}

// Told so while it may be waiting already.
void TaskMachine::skip_shutdown_delay() {
    record_.set_no_shutdown_delay(true);
    if (record_.phase() != client::STOPPING || record_.stop_delayed()) return;
    if (link_ != Link::Attached || exited_earlier_) return persist();  // no signal is sent now
    record_.set_stop_delayed(true);
    show(events::skipping_shutdown_delay(tick_.now_ns, spec_.shutdown_delay_ns));
    persist();
    actions_.emplace_back(task_action::Report{});
    send_stop();
}

void TaskMachine::send_stop() {
    if (stop_attempts_ == 0) {
        stop_began_ns_ = tick_.now_ns;
        stop_waited_ns_ = 0;
    }
    actions_.emplace_back(task_action::StopTask{record_.task_id(), spec_.kill_timeout_ns, spec_.kill_signal});
}

// Again and again: the driver may not have heard of the start yet.
void TaskMachine::stop_start() {
    actions_.emplace_back(
        task_action::StopStart{record_.task_id(), spec_.kill_timeout_ns, spec_.kill_signal});
    actions_.emplace_back(task_action::ArmTimer{kStopRetryNs});
}

void TaskMachine::on(const task_event::TimerFired&) {
    if (retry_failed_call()) return;
    const bool stop_due = !record_.stop_delayed() || stop_attempts_ > 0;
    // A start is in flight: this agent's, or an earlier agent's that RecoverTask waits for.
    const bool starting =
        record_.phase() == client::STARTING && (link_ == Link::None || link_ == Link::Recovering);
    if (record_.phase() == client::DELAY) {
        begin_setup();
        persist();
    } else if (starting && stop_is_final()) {
        stop_start();
    } else if (record_.phase() == client::STOPPING && link_ == Link::Attached && stop_due) {
        const bool first = !record_.stop_delayed();
        record_.set_stop_delayed(true);
        if (first) persist();  // the next agent must know that the task was signalled
        send_stop();
    }
}

}  // namespace drover::agent
