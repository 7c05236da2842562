// SPDX-License-Identifier: Apache-2.0
// Implements RemoteDriver. Each task has a record on disk, which is written before submission, after
// submission and on exit. A restarted plugin finds the record by task ID, so it reports the same exit result
// as before.
#include "drover/remote_driver.h"

#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <thread>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "drover/config.h"
#include "drover/process_task.h"
#include "drover/signals.h"
#include "plugin-sdk/process/crash_format.h"
#include "plugin-sdk/process/guard.h"

namespace drover::sdk {
namespace {

constexpr int32_t kRecordVersion = 1;
constexpr uint64_t kRecordBytesMax = 1 << 20;
constexpr int64_t kKillNs = kMinute;                 // how long a killed task may take to end
constexpr int64_t kFirstPollNs = 20 * kMillisecond;  // first polling delay while waiting for an exit

struct Record {
    std::string task_id, task_name, remote_id;  // remote_id is empty until the task is submitted
    int64_t started_unix_ns = 0, completed_unix_ns = 0;
    int32_t exit_code = 0, signal = 0;
    bool oom_killed = false;
    std::string error;

    ExitResult exit() const {
        return {.exit_code = exit_code, .signal = signal, .oom_killed = oom_killed, .error = error};
    }
};

const Schema<Record>& record_schema() {
    static const auto schema = Schema<Record>()
                                   .required("task_id", &Record::task_id)
                                   .optional("task_name", &Record::task_name)
                                   .optional("remote_id", &Record::remote_id)
                                   .optional("started_unix_ns", &Record::started_unix_ns)
                                   .optional("completed_unix_ns", &Record::completed_unix_ns)
                                   .optional("exit_code", &Record::exit_code)
                                   .optional("signal", &Record::signal)
                                   .optional("oom_killed", &Record::oom_killed)
                                   .optional("error", &Record::error);
    return schema;
}

// Logs an exception, because the polling thread has no caller to return it to.
void run_in_background(const std::string& task_id, const std::function<void()>& step) {
    const Status status = guarded(crash_format::kMonitoring, task_id, [&]() -> Status {
        step();
        return {};
    });
    if (!status)
        log::error("remote", "polling failed", {{"task", task_id}, {"error", status.error().message()}});
}

}  // namespace

struct RemoteDriver::Task {
    Record record;
    std::vector<ExitCallback> waiting;
    bool unreachable = false;  // true once a failure to poll this task has been logged
    bool ended() const { return record.completed_unix_ns != 0; }
};

struct RemoteDriver::Table {
    std::mutex mutex;
    std::condition_variable changed;
    std::map<std::string, TaskPtr> tasks;  // by task ID; an entry is null while its task is starting
    std::string state_dir;                 // set by configure(); empty selects the default directory
    std::thread watch;
    bool watching = false;
};

RemoteDriver::RemoteDriver() : table_(std::make_unique<Table>()) {}

RemoteDriver::~RemoteDriver() {
    if (table_->watch.joinable()) table_->watch.join();
}

Result<std::string> RemoteDriver::find(const std::string& task_id) {
    return task_not_found(task_id);
}

void RemoteDriver::configure(const std::string& state_dir) {
    std::lock_guard lock(table_->mutex);
    table_->state_dir = state_dir;
}

std::string RemoteDriver::state_dir() const {
    std::lock_guard lock(table_->mutex);
    if (!table_->state_dir.empty()) return table_->state_dir;
    // The leading dot avoids a clash with other drivers' task directories.
    if (!context().task_state_dir.empty()) return context().task_state_dir + "/." + name();
    return "/var/lib/drover-plugins/" + name();
}

std::string RemoteDriver::record_file(const std::string& task_id) const {
    return state_dir() + "/tasks/" + task_dir_name(task_id);
}

Status RemoteDriver::save(const Task& task) const {
    DROVER_CHECK(make_dirs(state_dir() + "/tasks", 0700));
    return write_file_durable(record_file(task.record.task_id), record_schema().encode(task.record));
}

// Returns null if the task has no record.
Result<RemoteDriver::TaskPtr> RemoteDriver::load(const std::string& task_id) const {
    const std::string path = record_file(task_id);
    if (!path_exists(path)) return TaskPtr();
    DROVER_TRY(const std::string bytes, read_file(path, kRecordBytesMax));
    auto task = std::make_shared<Task>();
    auto record = record_schema().decode(bytes);
    if (!record) return std::move(record).error().context(path);
    task->record = std::move(*record);
    return task;
}

Result<RemoteDriver::TaskPtr> RemoteDriver::known(const std::string& task_id) const {
    std::lock_guard lock(table_->mutex);
    const auto it = table_->tasks.find(task_id);
    if (it == table_->tasks.end() || !it->second) return task_not_found(task_id);
    return it->second;
}

void RemoteDriver::add(const TaskPtr& task) {
    std::lock_guard lock(table_->mutex);
    table_->tasks[task->record.task_id] = task;
    table_->changed.notify_all();
    if (task->ended() || table_->watching) return;
    // Joining under the lock is safe: the previous polling thread has cleared `watching` and will not lock
    // again.
    if (table_->watch.joinable()) table_->watch.join();
    table_->watching = true;
    table_->watch = std::thread([this] { watch(); });
}

void RemoteDriver::watch() {
    for (;;) {
        std::map<std::string, TaskPtr> running;
        {
            std::unique_lock lock(table_->mutex);
            for (const auto& [id, task] : table_->tasks)
                if (task && !task->ended()) running.emplace(id, task);
            table_->watching = !running.empty();
            if (!table_->watching) return;
        }
        for (const auto& entry : running) run_in_background(entry.first, [&] { look_at(entry.second); });
        int64_t period_ns = RemoteDriver::look_period_ns();
        run_in_background("", [&] { period_ns = look_period_ns(); });
        std::this_thread::sleep_for(std::chrono::nanoseconds(period_ns));
    }
}

void RemoteDriver::look_at(const TaskPtr& task) {
    Record record;
    {
        std::lock_guard lock(table_->mutex);
        if (task->ended()) return;
        record = task->record;
    }
    auto now = guarded("look()", record.task_id, [&] { return look(record.remote_id); });
    if (!now && now.error().code() == Code::NotFound) {
        now = RemoteStatus{.ended = true,
                           .exit = {.error = "how it ended is unknown: " + now.error().message()}};
    } else if (!now) {
        std::lock_guard lock(table_->mutex);
        if (!task->unreachable)
            log::warn(name(), "cannot poll a task",
                      {{"task", record.task_id}, {"error", now.error().message()}});
        task->unreachable = true;
        return;
    }
    std::vector<ExitCallback> waiting;
    if (now->ended) {
        record.completed_unix_ns = unix_now();
        record.exit_code = now->exit.exit_code;
        record.signal = now->exit.signal;
        record.oom_killed = now->exit.oom_killed;
        record.error = now->exit.error;
        // Store the result before reporting it, so that it is the same after a crash.
        if (Status saved = save({.record = record}); !saved)
            log::warn(name(), "cannot store a task's exit result",
                      {{"task", record.task_id}, {"error", saved.error().message()}});
    }
    {
        std::lock_guard lock(table_->mutex);
        task->unreachable = false;
        if (!now->ended || task->ended()) return;
        task->record = record;
        waiting.swap(task->waiting);
        table_->changed.notify_all();
    }
    for (const ExitCallback& done : waiting) done(record.exit());
}

bool RemoteDriver::await_end(const TaskPtr& task, int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    for (Backoff backoff(kFirstPollNs, look_period_ns());;) {
        look_at(task);
        std::unique_lock lock(table_->mutex);
        const int64_t left = deadline - mono_now();
        if (task->ended() || left <= 0) return task->ended();
        table_->changed.wait_for(lock, std::chrono::nanoseconds(std::min(backoff.next(), left)),
                                 [&] { return task->ended(); });
    }
}

Result<StartedTask> RemoteDriver::start_task(const TaskConfig& config) {
    {
        std::lock_guard lock(table_->mutex);
        if (!table_->tasks.emplace(config.id, nullptr).second)
            return make_error(Code::AlreadyExists, "task {} exists already", config.id);
    }
    bool threw = true;
    auto started = guarded("StartTask", config.id, [&] {
        auto result = start(config);
        threw = false;
        return result;
    });
    if (threw) {  // submit() may have created the task before it threw
        const Status removed = guarded("DestroyTask", config.id,
                                       [&] { return RemoteDriver::destroy_task(config.id, Force::Yes); });
        if (!removed)
            log::warn("remote", "cannot clean up",
                      {{"task", config.id}, {"error", removed.error().message()}});
    }
    if (!started) {
        std::lock_guard lock(table_->mutex);
        table_->tasks.erase(config.id);
        table_->changed.notify_all();
    }
    return started;
}

Result<StartedTask> RemoteDriver::start(const TaskConfig& config) {
    // The agent repeats StartTask if the plugin crashed during it. Reuse the task if it was already
    // submitted.
    DROVER_TRY(TaskPtr task, load(config.id));
    const bool again = task != nullptr;
    if (!again)
        task = std::make_shared<Task>(Task{.record = {.task_id = config.id, .task_name = config.name}});
    if (!again) DROVER_CHECK(save(*task));
    Record& record = task->record;
    if (record.remote_id.empty()) {
        Result<std::string> remote = again ? find(config.id) : task_not_found(config.id);
        if (!remote && remote.error().code() == Code::NotFound) {
            remote = submit(config);
            if (!remote) ::unlink(record_file(config.id).c_str());
        }
        if (!remote)
            // A failure of find() leaves the record file in place, because the task may be running.
            return std::move(remote).error();
        record.remote_id = std::move(*remote);
        record.started_unix_ns = unix_now();
        if (Status saved = save(*task); !saved) {
            (void)signal(record.remote_id, "SIGKILL");
            (void)await_end(task, kKillNs);
            (void)forget(record.remote_id);
            ::unlink(record_file(config.id).c_str());
            return std::move(saved).error();
        }
    }
    StartedTask started;
    started.handle = {.version = kRecordVersion,
                      .config = config,
                      .state = TaskState::Running,
                      .driver_state = record_schema().encode(record)};
    add(task);
    return started;
}

Status RemoteDriver::recover_task(const TaskHandle& handle) {
    const std::string& id = handle.config.id;
    {
        // A start_task() call from before the agent restarted may still be starting this task. Wait for it.
        std::unique_lock lock(table_->mutex);
        table_->changed.wait(lock, [&] {
            const auto it = table_->tasks.find(id);
            return it == table_->tasks.end() || it->second;
        });
        if (table_->tasks.contains(id)) return {};
    }
    DROVER_TRY(TaskPtr task, load(id));
    if (!task) return task_not_found(id);
    if (task->record.remote_id.empty()) {
        auto remote = find(id);
        if (!remote) return std::move(remote).error();
        task->record.remote_id = std::move(*remote);
        task->record.started_unix_ns = unix_now();
        DROVER_CHECK(save(*task));
    }
    // If the external system lost the task, as after a reboot, return NotFound so that the agent starts it
    // again.
    if (!task->ended())
        if (auto now = guarded("look()", id, [&] { return look(task->record.remote_id); });
            !now && now.error().code() == Code::NotFound)
            return task_not_found(id);
    add(task);
    return {};
}

Status RemoteDriver::wait_task(const std::string& task_id, ExitCallback done) {
    DROVER_TRY(const TaskPtr task, known(task_id));
    std::unique_lock lock(table_->mutex);
    if (!task->ended()) {
        task->waiting.push_back(std::move(done));
        return {};
    }
    const ExitResult exit = task->record.exit();
    lock.unlock();
    done(exit);
    return {};
}

Status RemoteDriver::stop_task(const std::string& task_id, int64_t timeout_ns,
                               const std::string& signal_name) {
    const auto task = known(task_id);
    if (!task || await_end(*task, 0)) return {};
    const std::string& remote_id = (*task)->record.remote_id;
    if (timeout_ns > 0) {
        DROVER_CHECK(signal(remote_id, signal_name.empty() ? "SIGINT" : signal_name));
        if (await_end(*task, timeout_ns)) return {};
    }
    DROVER_CHECK(signal(remote_id, "SIGKILL"));
    if (await_end(*task, kKillNs)) return {};
    return make_error(Code::DeadlineExceeded, "task {} was killed and still runs after {}", task_id,
                      format_duration(kKillNs));
}

Status RemoteDriver::signal_task(const std::string& task_id, const std::string& name) {
    DROVER_TRY(const TaskPtr task, known(task_id));
    DROVER_CHECK(parse_signal(name));
    if (await_end(task, 0)) return make_error(Code::FailedPrecondition, "task {} has ended", task_id);
    return signal(task->record.remote_id, name);
}

Status RemoteDriver::destroy_task(const std::string& task_id, Force force) {
    auto task = known(task_id);
    if (!task) {  // the task may still have a record on disk from before a plugin crash
        DROVER_TRY(task, load(task_id));
        if (!*task) return {};
        if ((*task)->record.remote_id.empty()) {
            auto remote = find(task_id);
            if (!remote && remote.error().code() != Code::NotFound) return std::move(remote).error();
            (*task)->record.remote_id = remote.value_or("");
        }
    }
    const std::string& remote_id = (*task)->record.remote_id;
    if (!remote_id.empty()) {
        if (!await_end(*task, 0)) {
            if (force == Force::No)
                return make_error(Code::FailedPrecondition, "task {} still runs", task_id);
            DROVER_CHECK(signal(remote_id, "SIGKILL"));
            if (!await_end(*task, kKillNs))
                return make_error(Code::DeadlineExceeded, "task {} was killed and still runs", task_id);
        }
        DROVER_CHECK(forget(remote_id));
    }
    if (::unlink(record_file(task_id).c_str()) != 0 && errno != ENOENT)
        return Error::from_errno(record_file(task_id));
    std::lock_guard lock(table_->mutex);
    table_->tasks.erase(task_id);
    return {};
}

Result<TaskStatus> RemoteDriver::inspect_task(const std::string& task_id) {
    DROVER_TRY(const TaskPtr task, known(task_id));
    std::lock_guard lock(table_->mutex);
    const Record& record = task->record;
    TaskStatus status;
    status.id = record.task_id;
    status.name = record.task_name;
    status.state = task->ended() ? TaskState::Exited : TaskState::Running;
    status.started_unix_ns = record.started_unix_ns;
    status.completed_unix_ns = record.completed_unix_ns;
    status.exit = record.exit();
    status.exit.error.clear();
    return status;
}

}  // namespace drover::sdk
