// SPDX-License-Identifier: Apache-2.0
// One task of a RemoteDriver: its record on disk and its state in memory.
#pragma once
#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "drover/remote_driver.h"
#include "plugin-sdk/process/remote_logs.h"
#include "plugin-sdk/process/timers.h"

namespace drover::sdk::detail {

// Written before submission, after submission, on exit and before removal. A restarted plugin finds it by
// task ID, so it reports the same exit result as before.
struct RemoteRecord {
    std::string task_id, task_name;
    std::string remote_id = {};  // empty until the task is submitted
    int64_t started_unix_ns = 0, completed_unix_ns = 0;
    int32_t exit_code = 0, signal = 0;
    bool oom_killed = false;
    std::string error = {};
    // Records of older versions lack the following.
    std::string owner = {};  // identifies the driver and the agent, since others may share the directory
    std::string stdout_path = {}, stderr_path = {};
    std::string driver_data = {};
    std::optional<DriverNetwork> network = {};
    bool unwanted = false;  // its start failed or it was destroyed, and it may still exist

    bool ended() const { return completed_unix_ns != 0; }
    ExitResult exit() const {
        return {.exit_code = exit_code, .signal = signal, .oom_killed = oom_killed, .error = error};
    }
    std::string encode() const;
};

// Returns nullopt if the task has no record in `dir`.
Result<std::optional<RemoteRecord>> load_remote_record(const std::string& dir, const std::string& task_id);
// Returns the readable records of the tasks whose IDs begin with `id_prefix`.
Result<std::vector<RemoteRecord>> load_remote_records(const std::string& dir, const std::string& id_prefix);

class RemoteTaskState {
 public:
    RemoteTaskState(const std::string& dir, RemoteRecord record, std::function<void(TaskEvent)> emit_event);

    const std::string& id() const { return id_; }
    RemoteRecord record() const;
    bool ended() const;
    void emit(std::string message, StringMap annotations = {}) const;
    // Emits an event for the current value of `unreachable`. Hold `mutex`, which keeps these events in order.
    void emit_reachability() const;

    // Changes the record on disk and then in memory. If the write fails, `on_error` decides about the latter.
    enum class OnError { Discard, Apply };
    Status update(const std::function<void(RemoteRecord&)>& change, OnError on_error);
    // Deletes the task's files. update() fails from then on.
    Status erase();
    // Stores the exit result and then notifies the waiters. Only the first call has an effect.
    void finish(const ExitResult& exit);
    void on_exit(ExitCallback done);

    // Waits until `done` returns true, the timeout passes or the current call is stopped. Returns `done()`,
    // which runs with `mutex` locked.
    bool wait(int64_t timeout_ns, const std::function<bool(const RemoteRecord&)>& done);
    bool wait_for_exit(int64_t timeout_ns);

    RemoteLogs logs;

    mutable std::mutex mutex;  // guards the remaining public members, record_ and waiting_
    std::condition_variable_any changed;
    std::optional<ExitResult> reported_exit;
    std::function<void()> on_reported_exit;  // must not block
    std::optional<Timers::Id> next_poll;
    bool polling = false;               // a poll is queued or running
    std::optional<int64_t> fast_polls;  // counts the polls since the task was signalled
    int64_t finished_looks = 0, failed_looks = 0, failed_kills = 0;
    std::string unreachable;  // the reason, if an event has reported the task as unreachable
    std::atomic<bool> signal_error_reported = false;  // hosts repeat a failed stop
    bool must_die = false;  // its kill timeout has passed, so SIGKILL is repeated until it arrives
    bool killing = false;   // a SIGKILL is being sent or has arrived
    std::optional<Error> kill_error;
    bool rejected = false;  // submit() failed in a way that rules out a late arrival

 private:
    const std::string id_, dir_, file_;
    const std::function<void(TaskEvent)> emit_event_;
    std::mutex file_mutex_;  // orders the changes of the record, and guards erased_. Locked before `mutex`.
    bool erased_ = false;
    RemoteRecord record_;
    std::vector<ExitCallback> waiting_;
};

}  // namespace drover::sdk::detail
