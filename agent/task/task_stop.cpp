// SPDX-License-Identifier: Apache-2.0
// TaskRunner's delivery of the kill signal, to a task's first process or to all of them.
#include "agent/common/failpoint.h"
#include "agent/host/driver.h"
#include "agent/task/hooks/hook.h"
#include "agent/task/hooks/init_setup.h"
#include "agent/task/task_runner.h"
#include "base/log.h"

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

// An older agent starts a task without its init.
bool TaskRunner::runs_under_init() const {
    return task_->has_init() && !read_init_file(make_context({}), init::kSettingsFile).empty();
}

void TaskRunner::perform(const task_action::StopTask& action) {
    const auto stop = [this, action](const std::string& signal) {
        auto found = driver();
        if (!found) return input(task_event::StopFailed{found.error().message()});
        (*found)->stop_task(
            action.task_id, action.timeout_ns, signal,
            on_strand([task_id = action.task_id](TaskRunner& self, Result<void> result) {
                // The request is repeated after a timeout. The tasks of a dead driver come
                // back through RecoverTask.
                if (self.record().task_id() != task_id || result || plugin_down(result.error())) return;
                log::warn(kTaskLog, "failed to stop task",
                          {{"task_id", task_id}, {"error", result.error().message()}});
                const bool answered = !outcome_unknown(result.error());
                self.input(task_event::StopFailed{result.error().message(),
                                                  answered ? result.error().retry() : Retry::Yes, answered});
            }));
        failpoint("stop_sent");
    };
    if (runs_under_init()) return stop(init::kStopRequestName);
    const auto found = driver();
    if (!found || !signals_all_processes(*task_)) return stop(action.signal);
    // Many programs take a second signal as a demand to exit without cleaning up.
    if (hook_state(kKillSignalStateKey) == action.task_id) return stop(kHarmlessSignal);
    const auto signalled = [this, action, stop](const Status& sent) {
        if (record().task_id() != action.task_id || record().phase() != client::STOPPING) return;
        if (sent) set_hook_state(kKillSignalStateKey, action.task_id);
        stop(sent ? kHarmlessSignal : action.signal);
    };
    (*found)->capabilities(on_strand([action, signalled](TaskRunner& self, Result<sdk::Capabilities> able) {
        if (self.record().task_id() != action.task_id) return;
        if (!able || !able->self_contained)
            return signalled(Error(Code::Unimplemented, "the driver signals only the first process"));
        self.send_warning(action.signal.empty() ? "SIGINT" : action.signal, true, signalled);
    }));
}

}  // namespace drover::agent
