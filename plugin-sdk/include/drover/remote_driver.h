// SPDX-License-Identifier: Apache-2.0
// A base class for drivers whose tasks run in an external system, such as a batch queue, a service manager or
// another machine. The subclass submits, polls, signals and removes tasks. This class tracks them and
// implements waiting, stopping and crash recovery. See examples/plugins/queue_driver.cpp. For local
// processes, use drover/process_driver.h.
//
// Threads: as for Driver. The virtual functions may block and may run concurrently for several tasks. One
// background thread polls the running tasks.
//
// Output: config.stdout_path and config.stderr_path are FIFOs, whose read ends stay open across crashes.
// Whatever runs the task opens them for writing. A task on another machine needs a local process that copies
// its output to them.
#pragma once
#include <memory>
#include <string>

#include "drover/driver.h"

namespace drover::sdk {

// A task's state in the external system. A queued task counts as running.
struct RemoteStatus {
    bool ended = false;
    ExitResult exit = {};
};

class RemoteDriver : public Driver {
 public:
    RemoteDriver();
    // Must not be called while a task is running. A plugin that uses serve() need not ensure this, because
    // serve() never destroys its driver.
    ~RemoteDriver() override;

    // These implement the Driver interface. They pass on errors from the subclass, and can also return
    // AlreadyExists or NotFound. Signaling an exited task or destroying a running one returns
    // FailedPrecondition.
    Result<StartedTask> start_task(const TaskConfig& config) override;
    Status recover_task(const TaskHandle& handle) override;
    Status wait_task(const std::string& task_id, ExitCallback done) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Status destroy_task(const std::string& task_id, Force force) override;
    Result<TaskStatus> inspect_task(const std::string& task_id) override;
    Status signal_task(const std::string& task_id, const std::string& signal) override;

 protected:
    // Submits the task and returns its ID in the external system. On failure, it must leave nothing behind in
    // that system. The error is shown to the user.
    virtual Result<std::string> submit(const TaskConfig& config) = 0;
    // Called after the plugin crashed during submit(). Returns the task's ID in the external system, or
    // NotFound if the submission never arrived there. The default implementation always returns NotFound, so
    // the task is submitted again and any earlier copy is orphaned.
    virtual Result<std::string> find(const std::string& task_id);
    // Returns a task's current status in the external system. If this returns NotFound, the task is reported
    // as exited with an unknown status. After any other error, the task is polled again.
    virtual Result<RemoteStatus> look(const std::string& remote_id) = 0;
    // Sends a signal such as "SIGHUP". Must succeed if the task has exited or is missing.
    virtual Status signal(const std::string& remote_id, const std::string& name) = 0;
    // Removes an exited task from the external system. Must also succeed if the task no longer exists there.
    virtual Status forget(const std::string& remote_id) = 0;
    // Returns the polling interval.
    virtual int64_t look_period_ns() const { return 1'000'000'000; }

    // Sets the state directory; call this from set_config(). The plugin must pass the same directory after a
    // crash. An empty string selects a directory provided by the agent, or /var/lib/drover-plugins/<name> if
    // the program that launched the plugin provides none.
    void configure(const std::string& state_dir);
    // The driver may store its own files and sockets here. The subdirectory `tasks` is reserved.
    std::string state_dir() const;

 private:
    struct Task;
    struct Table;
    using TaskPtr = std::shared_ptr<Task>;

    Result<StartedTask> start(const TaskConfig& config);
    Result<TaskPtr> known(const std::string& task_id) const;
    std::string record_file(const std::string& task_id) const;
    Status save(const Task& task) const;
    Result<TaskPtr> load(const std::string& task_id) const;
    void add(const TaskPtr& task);
    void watch();
    void look_at(const TaskPtr& task);
    bool await_end(const TaskPtr& task, int64_t timeout_ns);

    std::unique_ptr<Table> table_;
};

}  // namespace drover::sdk
