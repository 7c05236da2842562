// SPDX-License-Identifier: Apache-2.0
// Reattaches a task to its driver after a relaunch or upgrade of the plugin, or a restart of the agent. The
// task keeps running throughout. When a driver is relaunched:
//
//   1. The plugin dies, and the task's WaitTask call ends. DriverWatch reports DriverLost.
//   2. PluginSupervisor (agent/host) launches a new instance, with backoff. DriverWatch reports DriverReady.
//   3. The machine asks for RecoverTask. This class rebuilds the task's config, and sends the stored handle.
//   4. It reports Recovered, and the machine asks DriverWatch for a new WaitTask call.
//
// A restarted agent begins at step 3. An unknown outcome never means that the task is gone: only a driver's
// definite error, or a handle that keeps crashing the plugin, leads to RecoverFailed.
#pragma once
#include <string>

#include "agent/task/task_hooks.h"

namespace drover::agent {

class DriverWatch;
class TaskCleanup;

class TaskRecovery {
 public:
    TaskRecovery(ManagedTask& task, const TaskContextBuilder& contexts, TaskHooks& hooks,
                 TaskCleanup& cleanup, DriverWatch& watch)
        : task_(task), contexts_(contexts), hooks_(hooks), cleanup_(cleanup), watch_(watch) {}

    // Reports Recovered, RecoverFailed, RecoverRefused, Unreachable or DriverLost.
    void recover(const std::string& task_id);

    // Sends the handle only so that the driver can destroy the task. Reports nothing to the machine.
    void recover_to_destroy(Driver& driver, sdk::Capabilities capabilities,
                            std::function<void(const Status&)> done);
    // Returns true if the handle has crashed the plugin too often to be sent again.
    bool crashes_plugin() const { return plugin_crashes_ >= kPluginCrashesMax; }
    void task_destroyed() { plugin_crashes_ = 0; }

 private:
    // After this many plugin crashes in a row during RecoverTask, the task is destroyed, or it might crash
    // its plugin for ever. A plugin that is killed from outside costs no task: the host recovers the suspects
    // alone and last (recover_queue.h).
    static constexpr int kPluginCrashesMax = 5;

    void guard_logs(const std::string& task_id, const sdk::Capabilities& capabilities);
    void send_handle(const std::string& task_id, Result<sdk::Capabilities> capabilities);
    void succeeded(Driver& driver, const std::string& build);
    void failed(Driver& driver, uint64_t asked_generation, const Error& error);
    sdk::TaskHandle stored_handle(sdk::TaskConfig config) const;
    int64_t earlier_shutdown_ns() const;

    ManagedTask& task_;
    const TaskContextBuilder& contexts_;
    TaskHooks& hooks_;
    TaskCleanup& cleanup_;
    DriverWatch& watch_;
    int plugin_crashes_ = 0;  // during RecoverTask, since it last succeeded
};

}  // namespace drover::agent
