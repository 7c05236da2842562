// SPDX-License-Identifier: Apache-2.0
// Starts, recovers and removes the tasks of a RemoteDriver. A task's record is deleted only after the
// external system has confirmed that the task is gone. Until then its removal is repeated, by the host and
// also in the background, because Nomad calls DestroyTask only once, and not at all after a failed start.
#include <set>

#include "base/backoff.h"
#include "plugin-sdk/process/remote_table.h"
#include "plugin-sdk/process/unknown_outcome.h"

namespace drover::sdk {
namespace {

constexpr int32_t kRecordVersion = 1;
constexpr int64_t kRemovalRetryNsMax = 30 * kSecond;
constexpr int64_t kLateArrivalNs = 5 * kMinute;  // how long a submission may still be in transit

Error retryable(Error error) {
    return std::move(error).with_retry(Retry::Yes);
}

// Returns whether the external system, or the driver itself, has refused the request.
bool is_refusal(const Error& error) {
    const Code code = error.code();
    return error.retry() == Retry::No && (code == Code::InvalidArgument || code == Code::PermissionDenied ||
                                          code == Code::FailedPrecondition || code == Code::Unimplemented);
}

Error start_was_stopped() {
    return Error(Code::Cancelled, "the task was stopped before it started");
}

}  // namespace

Result<RemoteDriver::Table::TaskLock> RemoteDriver::Table::lock_task(const std::string& task_id,
                                                                     Purpose purpose, Wait wait) {
    std::unique_lock lock(mutex);
    const auto holder = locked_.find(task_id);
    if (purpose == Purpose::Start && holder != locked_.end() && holder->second == Purpose::Start)
        return make_error(Code::AlreadyExists, "task {} already exists", task_id);
    const auto is_free = [&] { return !locked_.contains(task_id); };
    if (wait == Wait::Yes ? !unlocked_.wait(lock, current_call().stop, is_free) : !is_free())
        return retryable(
            make_error(Code::Unavailable, "an earlier call for task {} has not returned", task_id));
    locked_.emplace(task_id, purpose);
    return TaskLock(this, [this, task_id](void*) {
        const std::lock_guard unlocking(mutex);
        locked_.erase(task_id);
        unlocked_.notify_all();
    });
}

// Returns an empty string if the agent cannot be identified.
std::string RemoteDriver::Table::owner(const std::string& node_id) const {
    const std::string& agent_dir = driver_.context().task_state_dir;
    const std::string& agent = agent_dir.empty() ? node_id : agent_dir;
    return agent.empty() ? "" : driver_.name() + " " + agent;
}

RemoteDriver::Table::TaskPtr RemoteDriver::Table::make_task(Record record) const {
    return std::make_shared<Task>(records_dir(), std::move(record), driver_.context().emit_event);
}

// Returns null if the task is neither in memory nor on disk.
Result<RemoteDriver::Table::TaskPtr> RemoteDriver::Table::load(const std::string& task_id) const {
    {
        const std::lock_guard lock(mutex);
        for (const auto* tasks : {&attached_, &unwanted_})
            if (const auto found = tasks->find(task_id); found != tasks->end()) return found->second;
    }
    DROVER_TRY(auto record, detail::load_remote_record(records_dir(), task_id));
    return record ? make_task(std::move(*record)) : TaskPtr();
}

Result<RemoteDriver::Table::TaskPtr> RemoteDriver::Table::attached(const std::string& task_id) const {
    const std::lock_guard lock(mutex);
    const auto found = attached_.find(task_id);
    if (found == attached_.end()) return task_not_found(task_id);
    return found->second;
}

std::vector<RemoteTask> RemoteDriver::Table::all_attached() const {
    std::vector<RemoteTask> tasks;
    const std::lock_guard lock(mutex);
    for (const auto& [id, task] : attached_) tasks.emplace_back(task);
    return tasks;
}

void RemoteDriver::Table::attach(const TaskPtr& task) {
    {
        const std::lock_guard lock(mutex);
        attached_[task->id()] = task;
    }
    begin_polling(task);
}

Result<std::vector<std::string>> RemoteDriver::Table::stored_ids() const {
    DROVER_TRY(const auto records, detail::load_remote_records(records_dir(), ""));
    const std::string self = owner("");
    std::set<std::string> ids;
    const std::lock_guard lock(mutex);
    // Older records name no owner. Only the default directory is known to be this driver's alone.
    const bool exclusive = configured_dir.empty();
    for (const Record& record : records)
        if (!self.empty() && (record.owner == self || (record.owner.empty() && exclusive)))
            ids.insert(record.task_id);
    for (const auto* tasks : {&attached_, &unwanted_})
        for (const auto& [id, task] : *tasks) ids.insert(id);
    return std::vector(ids.begin(), ids.end());
}

// --- starting

Result<StartedTask> RemoteDriver::Table::start(const TaskConfig& config) {
    resume_removals(config.node_id);
    DROVER_TRY(const TaskLock lock, lock_task(config.id, Purpose::Start, Wait::Yes));
    if (attached(config.id)) return make_error(Code::AlreadyExists, "task {} already exists", config.id);
    // A record exists if the host repeats the start, because the plugin crashed or the start failed.
    DROVER_TRY(TaskPtr task, load(config.id));
    if (task && task->record().unwanted) {
        DROVER_CHECK(
            remove(std::exchange(task, nullptr), kKillNs).context("remove an earlier copy of the task"));
    }
    Status started;
    if (task) {
        const auto found = find(task);
        if (!found) started = found.error();
        if (found && !*found) started = submit(task, config);
    } else {
        DROVER_CHECK(remove_failed_starts(config).context("remove an earlier copy of the task"));
        if (current_call().stop.stop_requested()) return start_was_stopped();
        task = make_task({.task_id = config.id,
                          .task_name = config.name,
                          .owner = owner(config.node_id),
                          .stdout_path = config.stdout_path,
                          .stderr_path = config.stderr_path});
        DROVER_CHECK(task->update([](Record&) {}, Task::OnError::Discard));
        started = submit(task, config);
    }
    if (!started) {
        const ScopedCall cleanup({});  // the start's token may be stopped
        const bool removed = remove(task, kKillNs).has_value();
        Error error = std::move(started).error();
        if (!removed) task->emit("The failed start may have left a copy of the task, which will be removed");
        // Without find(), another attempt could run beside a copy that did arrive.
        return is_unanswered(error) && !lacks_find ? retryable(std::move(error)) : std::move(error);
    }
    attach(task);
    Record record = task->record();
    record.driver_data.clear();
    return StartedTask{.handle = {.version = kRecordVersion,
                                  .config = config,
                                  .state = TaskState::Running,
                                  .driver_state = record.encode()},
                       .network = record.network};
}

Status RemoteDriver::Table::submit(const TaskPtr& task, const TaskConfig& config) {
    const std::stop_token stop = current_call().stop;
    if (stop.stop_requested()) return start_was_stopped();
    auto remote_id = guarded("StartTask", config.id, [&] {
        const Scope scope(*this, task, std::nullopt);
        return driver_.submit(config);
    });
    if (!remote_id) {
        const std::lock_guard lock(task->mutex);
        task->rejected = !is_unanswered(remote_id.error()) && remote_id.error().retry() == Retry::No;
        return std::move(remote_id).error();
    }
    if (remote_id->empty()) return Error(Code::Internal, "submit() returned an empty ID");
    const auto submitted = [&](Record& record) {
        record.remote_id = *remote_id;
        record.started_unix_ns = unix_now();
    };
    DROVER_CHECK(task->update(submitted, Task::OnError::Apply));
    return stop.stop_requested() ? start_was_stopped() : Status();
}

// Learns the task's remote ID if the record lacks it. Returns whether the task was submitted.
Result<bool> RemoteDriver::Table::find(const TaskPtr& task) {
    if (!task->record().remote_id.empty()) return true;
    auto remote_id = call(task, "find()", [&] { return driver_.find(task->id()); });
    if (!remote_id && remote_id.error().code() == Code::NotFound) return false;
    if (!remote_id) return retryable(std::move(remote_id).error());
    if (remote_id->empty()) return false;
    const auto found = [&](Record& record) {
        record.remote_id = *remote_id;
        record.started_unix_ns = unix_now();
    };
    // If this write fails, the next process calls find() again.
    static_cast<void>(task->update(found, Task::OnError::Apply));
    return true;
}

// Removes the copies that earlier attempts to run the same task may have left. Each attempt has another ID,
// of the form "ALLOCATION/TASK/SUFFIX".
Status RemoteDriver::Table::remove_failed_starts(const TaskConfig& config) {
    const std::string prefix = config.id.substr(0, config.id.rfind('/') + 1);
    if (prefix.empty()) return {};
    const auto may_run = [](const Record& record) {
        return !record.ended() && (record.unwanted || record.remote_id.empty());
    };
    DROVER_TRY(const auto records, detail::load_remote_records(records_dir(), prefix));
    for (const Record& record : records) {
        if (!may_run(record)) continue;
        const auto lock = lock_task(record.task_id, Purpose::Start, Wait::Yes);
        // A start in progress removes its own copy if it fails.
        if (!lock && lock.error().code() == Code::AlreadyExists && !record.unwanted) continue;
        if (!lock) return retryable(lock.error());
        DROVER_TRY(const TaskPtr task, load(record.task_id));
        if (!task || !may_run(task->record())) continue;
        if (Status removed = remove(task, kKillNs); !removed && !task->ended()) return removed;
    }
    return {};
}

Status RemoteDriver::Table::recover(const TaskConfig& config) {
    resume_removals(config.node_id);
    if (const auto held = attached(config.id)) {
        const Task& task = **held;
        const std::lock_guard lock(task.mutex);
        if (!task.unreachable.empty()) task.emit_reachability();  // a restarted agent has forgotten it
        return {};
    }
    // This waits for a start that the previous agent began.
    DROVER_TRY(const TaskLock lock, lock_task(config.id, Purpose::Other, Wait::Yes));
    if (attached(config.id)) return {};
    DROVER_TRY(const TaskPtr task, load(config.id));
    if (!task) return task_not_found(config.id);
    if (task->record().unwanted) {
        if (Status removed = remove(task, kKillNs); !removed && !task->ended()) return removed;
        return task_not_found(config.id);
    }
    DROVER_TRY(const bool submitted, find(task));
    if (!submitted) return task_not_found(config.id);
    const Record record = task->record();
    // If the external system lost the task, as after a reboot, the agent starts it again.
    if (!record.ended())
        if (const auto status = call(task, "look()", [&] { return driver_.look(record.remote_id); });
            !status && status.error().code() == Code::NotFound)
            return task_not_found(config.id);
    const auto claim = [&](Record& claimed) {
        if (std::string self = owner(config.node_id); !self.empty()) claimed.owner = std::move(self);
        if (!config.stdout_path.empty()) claimed.stdout_path = config.stdout_path;
        if (!config.stderr_path.empty()) claimed.stderr_path = config.stderr_path;
    };
    Record claimed = record;
    claim(claimed);
    // The host's handle leads to the task even if this write fails.
    if (claimed.encode() != record.encode()) static_cast<void>(task->update(claim, Task::OnError::Apply));
    attach(task);
    return {};
}

// --- removing

Status RemoteDriver::Table::destroy(const std::string& task_id, Force force) {
    DROVER_TRY(const TaskLock lock, lock_task(task_id, Purpose::Other, Wait::Yes));
    DROVER_TRY(const TaskPtr task, load(task_id));
    if (!task) return {};
    if (force == Force::No && !task->record().unwanted) {
        DROVER_TRY(const bool submitted, find(task));
        if (submitted) {
            if (Status looked = look(task); !looked) return retryable(std::move(looked).error());
            if (!task->ended())
                return make_error(Code::FailedPrecondition, "task {} is still running", task_id);
        }
    }
    return remove(task, kKillNs);
}

// Kills the task, removes it from the external system, and deletes its record. After an error, the
// background keeps trying.
Status RemoteDriver::Table::remove(const TaskPtr& task, int64_t patience_ns) {
    // If this write fails, this process still knows that the task is unwanted.
    if (!task->record().unwanted)
        static_cast<void>(task->update([](Record& record) { record.unwanted = true; }, Task::OnError::Apply));
    Status removed = remove_remote(task, patience_ns);
    if (removed) removed = task->erase();
    std::unique_lock lock(mutex);
    if (!removed) {
        const bool first = unwanted_.emplace(task->id(), task).second;
        lock.unlock();
        if (first) remove_later(task->id(), 0);
        return removed;
    }
    attached_.erase(task->id());
    unwanted_.erase(task->id());
    lock.unlock();
    const Record record = task->record();
    const std::lock_guard task_lock(task->mutex);
    if (record.remote_id.empty() && !task->rejected && !lacks_find) await_late_arrival(record, 0);
    return {};
}

Status RemoteDriver::Table::remove_remote(const TaskPtr& task, int64_t patience_ns) {
    DROVER_TRY(const bool submitted, find(task));
    if (!submitted) return {};
    static_cast<void>(look(task));  // if this fails, the signal may still arrive
    if (!task->ended()) {
        if (Status sent = signal(task, "SIGKILL"); !sent && sent.error().code() != Code::NotFound)
            return retryable(std::move(sent).error());
        const int64_t deadline_ns = mono_now() + patience_ns;
        for (Backoff backoff(kFastPollNs, std::min(period_ns(), kSecond)); !task->ended();) {
            if (Status looked = look(task); !looked) return retryable(std::move(looked).error());
            if (!task->wait_for_exit(backoff.next()) &&
                (mono_now() >= deadline_ns || !current_call().check()))
                return retryable(make_error(Code::DeadlineExceeded, "task {} was killed but is still running",
                                            task->id()));
        }
    }
    const std::string remote_id = task->record().remote_id;
    Status forgotten = call(task, "forget()", [&] { return driver_.forget(remote_id); });
    if (forgotten || forgotten.error().code() == Code::NotFound) return {};
    // The task has ended, so a lasting refusal need not hold up its allocation.
    return is_refusal(forgotten.error()) ? forgotten : retryable(std::move(forgotten).error());
}

void RemoteDriver::Table::remove_later(const std::string& task_id, int64_t failures) {
    const auto attempt = [=, this] {
        const auto lock = lock_task(task_id, Purpose::Other, Wait::No);
        std::unique_lock table_lock(mutex);
        const auto entry = unwanted_.find(task_id);
        if (entry == unwanted_.end()) return;
        const TaskPtr task = entry->second;
        table_lock.unlock();
        if (!lock || !remove(task, 0)) remove_later(task_id, failures + 1);
    };
    timers_.add(backoff_delay(std::min(period_ns(), kSecond), kRemovalRetryNsMax, failures),
                [=, this] { post(removals_, task_id, attempt); });
}

// Continues the removals of an earlier process. This waits for the first call about a task, because hosts
// also launch short-lived instances of a plugin, which must change nothing.
void RemoteDriver::Table::resume_removals(const std::string& node_id) {
    const std::string self = owner(node_id);
    if (self.empty() || removals_resumed_.exchange(true)) return;
    const auto records = detail::load_remote_records(records_dir(), "");
    removals_resumed_ = records.has_value();
    if (!records) return;
    for (const Record& record : *records) {
        if (!record.unwanted || record.owner != self) continue;
        const auto lock = lock_task(record.task_id, Purpose::Other, Wait::No);
        if (!lock) continue;  // another call is removing it
        const TaskPtr task = load(record.task_id).value_or(nullptr);
        if (!task || !task->record().unwanted) continue;
        std::unique_lock table_lock(mutex);
        const bool first = unwanted_.emplace(task->id(), task).second;
        table_lock.unlock();
        if (first) remove_later(task->id(), 0);
    }
}

// Keeps looking for a submission that got no response, and removes it if it arrives after find() missed it.
void RemoteDriver::Table::await_late_arrival(const Record& record, int64_t waited_ns) {
    if (waited_ns >= kLateArrivalNs) return;
    const int64_t delay_ns = std::clamp(waited_ns, 10 * kFastPollNs, kRemovalRetryNsMax);
    const auto attempt = [=, this] {
        const auto lock = lock_task(record.task_id, Purpose::Other, Wait::No);
        if (!lock) return await_late_arrival(record, waited_ns + delay_ns);
        if (const auto stored = load(record.task_id); !stored || *stored) return;  // it was started again
        const TaskPtr task = make_task(record);
        const auto found = find(task);
        if (found.value_or(false)) return static_cast<void>(remove(task, 0));  // it continues after an error
        static_cast<void>(task->erase());  // find() may have stored something
        await_late_arrival(record, waited_ns + delay_ns);
    };
    timers_.add(delay_ns, [this, attempt, id = record.task_id] { post(removals_, id, attempt); });
}

}  // namespace drover::sdk
