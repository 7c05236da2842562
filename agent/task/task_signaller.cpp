// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_signaller.h"

#include <csignal>

#include "agent/common/failpoint.h"
#include "agent/task/events.h"
#include "agent/task/hooks/init_setup.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/sys/init_wire.h"
#include "drover/signals.h"
#include "plugin-sdk/process/signal_all.h"

namespace drover::agent {
namespace {

// The entry of TaskRecord.hooks with the ID of the task whose processes were all sent the kill signal.
constexpr const char* kKillSignalStateKey = "kill-signal";
// A stop request always carries a signal. This one has no effect on a running process.
constexpr const char* kHarmlessSignal = "SIGCONT";

bool signals_all_processes(const model::Task& task) {
    const auto mode = task.meta().find("drover_kill_mode");
    return mode != task.meta().end() && mode->second == "all";
}

}  // namespace

// ---- requested signals

void TaskSignaller::request(const std::string& signal, const std::string& reason,
                            std::function<void(Status)> done) {
    if (task_.phase() != client::RUNNING)
        return done(make_error(Code::FailedPrecondition, "Task not running"));
    // A signal that cannot be sent gets no event, since such events would push the older ones out.
    if (Status attached = task_.check_attached(); !attached) return done(std::move(attached));
    requests_.push_back(std::move(done));
    task_.input(task_event::Signal{signal, reason});
}

void TaskSignaller::send(const task_action::SendSignal& action) {
    std::function<void(Status)> done;
    if (!requests_.empty()) {
        done = std::move(requests_.front());
        requests_.pop_front();
    }
    const auto driver = task_.driver();
    if (!driver) {
        if (done) done(driver.error());
        return;
    }
    // An init cannot pass SIGSTOP on.
    const int number = sdk::parse_signal(action.signal).value_or(0);
    const bool to_all = (number == SIGSTOP || number == SIGCONT) && runs_under_init();
    (*driver)->signal_task(action.task_id,
                           std::string(to_all ? sdk::kAllProcessesPrefix : "") + action.signal,
                           [done](Status result) {
                               if (done) done(std::move(result));
                           });
}

// ---- the warning

void TaskSignaller::warn(const std::string& signal, const std::string& reason, const std::string& key) {
    const auto driver = task_.driver();
    if (!driver || std::exchange(warning_in_flight_, true)) return;
    const auto done = [this, signal, reason, key](const Status& sent) {
        warning_in_flight_ = false;
        if (!sent && plugin_lost(sent.error())) return;  // repeated once the task has been recovered
        task_.set_hook_state(kWarningStateKey, key);
        task_.emit_event(
            sent ? events::signaling(unix_now(), signal, reason)
                 : events::driver_message(unix_now(), fmt::format("Cannot send the warning {}: {}", signal,
                                                                  sent.error().message())));
    };
    if (runs_under_init()) return deliver(init::kWarnRequestName, Reach::FirstProcess, done);
    (*driver)->capabilities(task_.on_strand([this, signal, done](const Result<sdk::Capabilities>& able) {
        if (!able) return done(able.error());
        // Drivers that were built without the SDK may replace a signal that they do not know with another.
        deliver(signal, able->self_contained ? Reach::AllProcesses : Reach::FirstProcess, done);
    }));
}

// ---- the kill signal

void TaskSignaller::stop(const task_action::StopTask& action) {
    if (runs_under_init()) return call_stop_task(action, init::kStopRequestName);
    const auto driver = task_.driver();
    if (!driver || !signals_all_processes(task_.task())) return call_stop_task(action, action.signal);
    // Many programs take a second signal as a demand to exit without cleaning up.
    if (task_.hook_state(kKillSignalStateKey) == action.task_id)
        return call_stop_task(action, kHarmlessSignal);
    stop_all_processes(**driver, action);
}

// Signals all processes, and then calls StopTask, which enforces the kill timeout.
void TaskSignaller::stop_all_processes(Driver& driver, const task_action::StopTask& action) {
    const auto signalled = [this, action](const Status& sent) {
        if (task_.record().task_id() != action.task_id || task_.phase() != client::STOPPING) return;
        if (sent) task_.set_hook_state(kKillSignalStateKey, action.task_id);
        call_stop_task(action, sent ? kHarmlessSignal : action.signal);
    };
    driver.capabilities(task_.on_strand([this, action, signalled](const Result<sdk::Capabilities>& able) {
        if (task_.record().task_id() != action.task_id) return;
        if (!able || !able->self_contained)
            return signalled(Error(Code::Unimplemented, "the driver signals only the first process"));
        deliver(action.signal.empty() ? "SIGINT" : action.signal, Reach::AllProcesses, signalled);
    }));
}

void TaskSignaller::call_stop_task(const task_action::StopTask& action, const std::string& signal) {
    const auto driver = task_.driver();
    if (!driver) return task_.input(task_event::StopFailed{driver.error().message()});
    auto stopped = task_.on_strand([this, task_id = action.task_id](const Status& result) {
        // The request is repeated after a timeout. The tasks of a dead driver come back through RecoverTask.
        if (task_.record().task_id() != task_id || result || plugin_down(result.error())) return;
        const Error& error = result.error();
        log::warn(kTaskLog, "failed to stop task", {{"task_id", task_id}, {"error", error.message()}});
        const bool answered = !outcome_unknown(error);
        task_.input(task_event::StopFailed{error.message(), answered ? error.retry() : Retry::Yes, answered});
    });
    (*driver)->stop_task(action.task_id, action.timeout_ns, signal, std::move(stopped));
    failpoint("stop_sent");
}

// ---- helpers

void TaskSignaller::deliver(const std::string& signal, Reach reach, std::function<void(const Status&)> done) {
    const auto driver = task_.driver();
    if (!driver) return done(driver.error());
    const bool to_all = reach == Reach::AllProcesses;
    auto answered = task_.on_strand([this, signal, to_all, done = std::move(done)](const Status& sent) {
        if (sent || !to_all || plugin_lost(sent.error())) return done(sent);
        deliver(signal, Reach::FirstProcess, done);
    });
    (*driver)->signal_task(task_.record().task_id(),
                           std::string(to_all ? sdk::kAllProcessesPrefix : "") + signal, std::move(answered));
}

// An older agent starts a task without its init.
bool TaskSignaller::runs_under_init() const {
    return task_.task().has_init() && !read_init_file(contexts_.initial({}), init::kSettingsFile).empty();
}

}  // namespace drover::agent
