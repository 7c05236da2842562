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
    // No task may be running. serve() never destroys its driver, so plugins are not affected.
    ~RemoteDriver() override;

    // The Driver interface. Besides the subclass's errors, these return AlreadyExists, NotFound, and
    // FailedPrecondition (for signaling an exited task or destroying a running one).
    Result<StartedTask> start_task(const TaskConfig& config) override;
    Status recover_task(const TaskHandle& handle) override;
    Status wait_task(const std::string& task_id, ExitCallback done) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Status destroy_task(const std::string& task_id, Force force) override;
    Result<TaskStatus> inspect_task(const std::string& task_id) override;
    Status signal_task(const std::string& task_id, const std::string& signal) override;

 protected:
    // Submits the task and returns its ID in the external system. A failure is shown to the user and must
    // leave nothing behind.
    virtual Result<std::string> submit(const TaskConfig& config) = 0;
    // Returns the remote ID of a task that was submitted just before the plugin crashed, or NotFound if it
    // never arrived. The default always returns NotFound, which orphans such a task.
    virtual Result<std::string> find(const std::string& task_id);
    // Polls a task. NotFound ends it with an unknown exit status. Other errors are retried.
    virtual Result<RemoteStatus> look(const std::string& remote_id) = 0;
    // Sends a signal such as "SIGHUP". Must succeed if the task has exited or is missing.
    virtual Status signal(const std::string& remote_id, const std::string& name) = 0;
    // Removes an exited task from the external system. Must succeed if it is missing.
    virtual Status forget(const std::string& remote_id) = 0;
    // Returns the polling interval.
    virtual int64_t look_period_ns() const { return 1'000'000'000; }

    // Sets the state directory; call it from set_config(). It must be the same after a crash. An empty string
    // selects a directory provided by the agent, or /var/lib/drover-plugins/<name> under another host.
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
