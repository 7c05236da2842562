// SPDX-License-Identifier: Apache-2.0
// Sets up and starts a task's instance. Each setup takes these steps in order, and ends at the first failure:
//
//   1. wait for the cleanup of the task's previous life, and for the allocation's network and volumes
//   2. get the driver's capabilities
//   3. look for an earlier copy of the task, which is recovered instead of starting another
//   4. take a permit from the StartLimiter, which is held until the start has ended
//   5. run the hooks, and decode the driver's config
//
// The machine then stores the instance's ID, and only after that asks for start().
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/task/start_progress.h"

namespace drover::agent {

class DriverWatch;
class TaskCleanup;
class TaskCores;

// Called on the strand before each start. Calls `done` once the allocation's resources are ready.
using StartCheck = std::function<void(std::function<void(Status)> done)>;

// Converts the network that a driver reports for a started task to its stored form.
client::NetworkOverride network_record(const std::optional<sdk::DriverNetwork>& network);

class TaskStarter {
 public:
    TaskStarter(ManagedTask& task, StartCheck start_check, TaskContextBuilder& contexts, TaskHooks& hooks,
                TaskCleanup& cleanup, TaskCores& cores, DriverWatch& watch);

    void set_up();
    void start(const std::string& task_id);
    void cancel(const task_action::StopStart& action);
    // Releases the permit once the task has left SETUP and STARTING.
    void finish();
    void detach() { progress_.finish(); }

 private:
    void ask_capabilities();
    void find_earlier_copy(sdk::Capabilities capabilities);
    void await_permit(sdk::Capabilities capabilities);
    void run_hooks(sdk::Capabilities capabilities);
    void hook_failed(const Hook& hook, const Error& error);
    void decode_config();
    void setup_failed(model::TaskEvent event, Retry retry);
    void start_answered(const std::string& task_id, const Result<sdk::StartedTask>& result);
    void start_failed(const Error& error);
    void reap_late_start(const std::string& task_id) const;

    ManagedTask& task_;
    StartCheck start_check_;
    TaskContextBuilder& contexts_;
    TaskHooks& hooks_;
    TaskCleanup& cleanup_;
    TaskCores& cores_;
    DriverWatch& watch_;

    sdk::TaskConfig config_;        // of the next start, made by the hooks
    std::shared_ptr<void> permit_;  // from the StartLimiter
    StartProgress progress_;
};

}  // namespace drover::agent
