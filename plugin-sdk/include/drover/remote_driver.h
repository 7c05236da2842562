// SPDX-License-Identifier: Apache-2.0
// A base class for drivers whose tasks run in an external system, such as a batch queue, a service manager or
// another machine. The subclass submits, polls, signals and removes tasks. This class tracks them and
// implements waiting, stopping and crash recovery. See examples/plugins/queue_driver.cpp. For local
// processes, use drover/process_driver.h.
//
// Errors: return NotFound only if the external system said that the task does not exist. Any other error
// means that the outcome is unknown, so this class keeps the task's record and tries again.
//
// Threads: as for Driver. The virtual functions may block and may run concurrently, even for one task. They
// should give up when current_call() is stopped (drover/call.h).
//
// Output: config.stdout_path and config.stderr_path are FIFOs, whose read ends stay open across crashes.
// Either whatever runs the task opens them for writing, or the subclass implements read_log().
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "drover/driver.h"

namespace drover::sdk {

namespace detail {
class RemoteTaskState;
}  // namespace detail

// A task's state in the external system. A queued task counts as running.
struct RemoteStatus {
    bool ended = false;
    ExitResult exit = {};
};

enum class RemoteLog { Stdout, Stderr };

// A reference to one task of a RemoteDriver. Thread-safe and cheap to copy. It remains valid after the task
// is destroyed, but must not be used after the driver is.
class RemoteTask {
 public:
    explicit RemoteTask(std::shared_ptr<detail::RemoteTaskState> state) : state_(std::move(state)) {}

    // Returns TaskConfig::id.
    const std::string& id() const;
    // Returns the ID in the external system, which is empty until submit() or find() has returned it.
    std::string remote_id() const;

    // Returns the bytes that set_state() stored last.
    std::string state() const;
    // Stores up to 256 KiB of the driver's own data on disk, until the task is destroyed.
    Status set_state(std::string bytes) const;
    // Stores the task's address. The host reads it once, so call this from submit() or find().
    Status set_network(DriverNetwork network) const;

    // Adds a message to the task's events. Never blocks.
    void emit(std::string message) const;
    // Reports the exit without waiting for the next poll. Never blocks. Only the first result counts.
    void report_exit(ExitResult exit) const;

 private:
    std::shared_ptr<detail::RemoteTaskState> state_;
};

class RemoteDriver : public Driver {
 public:
    RemoteDriver();
    // Calls stop_remote_calls(). serve() never destroys its driver.
    ~RemoteDriver() override;

    // These implement the Driver interface. They pass on errors from the subclass, with Retry::Yes if the
    // outcome is unknown, and can also return AlreadyExists or NotFound. Signaling an exited task or
    // destroying a running one returns FailedPrecondition.
    Result<StartedTask> start_task(const TaskConfig& config) override;
    Status recover_task(const TaskHandle& handle) override;
    Status wait_task(const std::string& task_id, ExitCallback done) override;
    Status stop_task(const std::string& task_id, int64_t timeout_ns, const std::string& signal) override;
    Status destroy_task(const std::string& task_id, Force force) override;
    Result<TaskStatus> inspect_task(const std::string& task_id) override;
    Status signal_task(const std::string& task_id, const std::string& signal) override;
    Result<std::vector<std::string>> stored_task_ids() override;

 protected:
    // Submits the task and returns its ID in the external system. The error is shown to the user. After any
    // error, this class looks for the task with find(), and removes it if it exists.
    virtual Result<std::string> submit(const TaskConfig& config) = 0;
    // Called after submit() failed or the plugin crashed during it. Returns the task's ID in the external
    // system, or NotFound if the submission never arrived there. The default implementation always returns
    // NotFound, so a copy that did arrive is orphaned.
    virtual Result<std::string> find(const std::string& task_id);
    // Returns a task's current status in the external system. If this returns NotFound, the task is reported
    // as exited with an unknown status. After any other error, the task is polled again.
    virtual Result<RemoteStatus> look(const std::string& remote_id) = 0;
    // Sends a signal such as "SIGHUP". Must succeed if the task has exited or is missing.
    virtual Status signal(const std::string& remote_id, const std::string& name) = 0;
    // Removes an exited task from the external system. Must also succeed if the task no longer exists there.
    virtual Status forget(const std::string& remote_id) = 0;
    // Returns some of the task's output from byte `offset` on, or an empty string if there is no more yet.
    // This class copies it to the task's logs after each poll, and before it reports the exit. The default:
    // Unimplemented, and nothing is copied.
    virtual Result<std::string> read_log(const std::string& remote_id, RemoteLog log, uint64_t offset);
    // Returns the polling interval.
    virtual int64_t look_period_ns() const { return 1'000'000'000; }
    // Returns the time after which a call is stopped. It applies to all of the above except submit().
    virtual int64_t remote_call_timeout_ns() const { return 30'000'000'000; }

    // Returns the task for which this thread is running submit(), find(), look(), signal(), forget() or
    // read_log(). Throws std::logic_error anywhere else.
    static RemoteTask current_task();
    // Returns a task that was started or recovered and is not yet destroyed, or NotFound.
    Result<RemoteTask> remote_task(const std::string& task_id) const;
    // Returns all such tasks.
    std::vector<RemoteTask> remote_tasks() const;

    // Sets the state directory; call this from set_config(). The plugin must pass the same directory after a
    // crash. An empty string selects a directory provided by the agent, or /var/lib/drover-plugins/<name> if
    // the program that launched the plugin provides none.
    void configure(const std::string& state_dir);
    // The driver may store its own files and sockets here. The subdirectory `tasks` is reserved.
    std::string state_dir() const;

    // Ends all background calls of the virtual functions, and waits for them. A subclass that is destroyed
    // while it has tasks, as in a unit test, must call this in its destructor.
    void stop_remote_calls();

 private:
    class Table;
    std::unique_ptr<Table> table_;
};

}  // namespace drover::sdk
