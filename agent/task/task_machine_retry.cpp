// SPDX-License-Identifier: Apache-2.0
// TaskMachine's handling of driver calls that fail. An unknown outcome never means that the task is gone, so
// the call is repeated, and no other copy starts meanwhile. The stored phase makes the next agent continue.
#include <algorithm>
#include <utility>

#include "agent/task/events.h"
#include "agent/task/task_machine.h"
#include "base/backoff.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kRetryFirstNs = kSecond;
constexpr int64_t kRetryMaxNs = kMinute;
// Longer than a plugin's relaunch takes. The first kGraceRetries backoffs add up to it.
constexpr int64_t kGraceNs = 15 * kSecond;
constexpr int kGraceRetries = 4;
// Added to kill_timeout after a temporary error, so that a short outage does not cost a graceful stop.
constexpr int64_t kOutageStopNs = kMinute;
constexpr int64_t kRecoverBeforeCancelNs = 5 * kSecond;

}  // namespace

void TaskMachine::enter(client::TaskPhase phase) {
    if (phase != record_.phase()) clear_problem();
    if (phase != client::SETUP) node_wait_.reset();
    if (phase != client::RUNNING && phase != client::STOPPING && phase != client::EXITED)
        driver_problem_.reset();
    if (phase == client::WAITING || phase == client::SETUP || phase == client::DELAY)
        record_.mutable_state()->clear_end_cause();
    record_.set_phase(phase);
}

void TaskMachine::recover() {
    link_ = Link::Recovering;
    actions_.emplace_back(task_action::RecoverTask{record_.task_id()});
}

bool TaskMachine::must_end() const {
    return stop_.stops_instance() || record_.phase() == client::STOPPING;
}

// ---- finding

void TaskMachine::on(const task_event::Listed& listed) {
    if (record_.phase() != client::SETUP) return;
    clear_problem();
    if (listed.task_id.empty()) return;
    setup_running_ = false;
    record_.set_task_id(listed.task_id);
    enter(client::STARTING);
    persist();
    recover();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::on(const task_event::Unreachable& unreachable) {
    const std::string_view summary = "Cannot tell yet whether the task exists";
    if (record_.phase() == client::SETUP) {
        setup_running_ = false;
        if (stop_.kills()) return die();
        if (shutting_down_) return await_next_agent();
    } else if (link_ != Link::Recovering) {
        return;
    } else {
        link_ = Link::Unreachable;
        if (must_end()) {
            if (record_.phase() == client::STARTING || !delay_forced_end(Retry::Yes))
                return force_end(unreachable.error);
            return report_problem(summary, unreachable.error);
        }
    }
    report_problem(summary, unreachable.error);
    actions_.emplace_back(task_action::ArmTimer{backoff_delay(kRetryFirstNs, kRetryMaxNs, retries_)});
}

void TaskMachine::on(const task_event::Reachability& report) {
    if (report.task_id != record_.task_id()) return;
    if (report.error.empty()) return driver_problem_.reset();
    // A late report must not outlive the task or the plugin that would withdraw it.
    if (!holds_instance() || record_.phase() == client::EXITED || link_ == Link::AwaitingDriver) return;
    driver_problem_ = Problem{spec_.redact ? spec_.redact(report.error) : report.error,
                              driver_problem_ ? driver_problem_->since_ns : tick_.now_ns};
}

// ---- stopping

void TaskMachine::on(const task_event::StopFailed& failed) {
    if (record_.phase() != client::STOPPING || link_ != Link::Attached) return;
    const bool first = stop_attempts_ == 0;
    if (first && failed.answered)
        show(events::driver_message(tick_.now_ns, fmt::format("Cannot stop the task: {}", failed.error)));
    if (!delay_forced_end(failed.retry)) return force_end(failed.error);
    if (!first || !failed.answered) return;
    persist();
    actions_.emplace_back(task_action::Report{});
}

// Schedules another attempt at a graceful stop. Returns false if the time for that is over.
bool TaskMachine::delay_forced_end(Retry retry) {
    if (stop_began_ns_ == 0) {
        stop_began_ns_ = tick_.now_ns;
        stop_waited_ns_ = 0;
        stop_attempts_ = 0;
    }
    const int64_t limit_ns =
        spec_.kill_timeout_ns + (retry == Retry::Yes && !may_abandon() ? kOutageStopNs : 0);
    // The backoffs bound the wait if the clock goes back.
    const int64_t left_ns = limit_ns - std::max(tick_.now_ns - stop_began_ns_, stop_waited_ns_);
    if (left_ns <= 0) return false;
    const int64_t delay_ns = std::min(left_ns, backoff_delay(kRetryFirstNs, kGraceNs, stop_attempts_++));
    stop_waited_ns_ += delay_ns;
    actions_.emplace_back(task_action::ArmTimer{delay_ns});
    return true;
}

void TaskMachine::force_end(const std::string& error) {
    if (record_.phase() == client::STARTING) {
        record_.set_start_failed(true);
    } else {
        if (record_.phase() == client::RUNNING && stop_.kills())
            show(events::killing(tick_.now_ns, "", spec_.kill_timeout_ns));
        record_.set_last_error(fmt::format("failed to stop task: {}", error));
    }
    end_instance();
}

// ---- destroying

void TaskMachine::on(const task_event::DestroyFailed& failed) {
    using Cause = task_event::DestroyFailed::Cause;
    if (record_.phase() != client::EXITED) return;
    if (failing_since_ns_ == 0) failing_since_ns_ = tick_.now_ns;
    const bool overdue = retries_ >= kGraceRetries || tick_.now_ns - failing_since_ns_ >= kGraceNs;
    const bool exited = record_.has_exit() && record_.exit().error().empty();
    const bool lost = failed.cause == Cause::PluginLost, temporary = lost || failed.cause == Cause::Retryable;
    const bool abandon = may_abandon()
                             ? !lost || overdue
                             : (exited && !temporary) || (failed.cause == Cause::Ambiguous && overdue);
    if (abandon) {
        set_problem(failed.error);
        show(events::driver_message(
            tick_.now_ns, fmt::format("Not cleaned up{}; the agent keeps trying in the background: {}",
                                      exited ? "" : ", and may still run", failed.error)));
        if (stop_.kills() && !exited) record_.set_last_error("the task may still run: " + failed.error);
        actions_.emplace_back(task_action::Abandon{record_.task_id(), problem_->error});
        return;
    }
    destroy_due_ = true;
    if (!lost || overdue) report_problem("Not cleaned up yet", failed.error);
    if (lost) actions_.emplace_back(task_action::AwaitDriver{});
    actions_.emplace_back(task_action::ArmTimer{backoff_delay(kRetryFirstNs, kRetryMaxNs, retries_)});
}

void TaskMachine::on(const task_event::AllowAbandon&) {
    if (!std::exchange(abandon_allowed_, true) && stop_.kills()) hurry_retry();
}

// ---- retrying

// Shortens the wait of a task that is to end while it is out of reach.
void TaskMachine::hurry_retry() {
    if ((link_ == Link::Unreachable && must_end()) || (destroy_due_ && may_abandon()))
        actions_.emplace_back(task_action::ArmTimer{0});
    else if (link_ == Link::AwaitingDriver && may_abandon())
        actions_.emplace_back(task_action::ArmTimer{kGraceNs});
    else if (link_ == Link::Recovering && record_.phase() == client::STARTING && stop_.kills())
        // RecoverTask waits for a start that an earlier agent requested, so that must be cancelled.
        actions_.emplace_back(task_action::ArmTimer{kRecoverBeforeCancelNs});
}

// Handles the timer. Returns false if no retry was waiting for it.
bool TaskMachine::retry_failed_call() {
    if (link_ == Link::AwaitingDriver && may_abandon()) {
        force_end("the driver's plugin is not running");
        return true;
    }
    if (record_.phase() == client::STARTING && may_abandon()) {  // the driver cannot cancel the start
        force_end("");
        return true;
    }
    const bool listing = record_.phase() == client::SETUP && !setup_running_ && problem_;
    if (!listing && !destroy_due_ && link_ != Link::Unreachable) return false;
    retries_ = std::min(retries_ + 1, 64);
    if (listing)
        begin_setup();
    else if (std::exchange(destroy_due_, false))
        actions_.emplace_back(task_action::Destroy{record_.task_id()});
    else
        recover();
    return true;
}

void TaskMachine::set_problem(const std::string& error) {
    if (failing_since_ns_ == 0) failing_since_ns_ = tick_.now_ns;
    problem_ = Problem{spec_.redact ? spec_.redact(error) : error, failing_since_ns_};
}

// A task keeps few events, so only the first failure gets one.
void TaskMachine::report_problem(std::string_view summary, const std::string& error) {
    const bool first = !problem_;
    set_problem(error);
    if (!first) return;
    show(events::driver_message(tick_.now_ns, fmt::format("{}: {}", summary, error)));
    persist();
    actions_.emplace_back(task_action::Report{});
}

void TaskMachine::clear_problem() {
    problem_.reset();
    retries_ = 0;
    failing_since_ns_ = 0;
    destroy_due_ = false;
}

}  // namespace drover::agent
