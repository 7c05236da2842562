// SPDX-License-Identifier: Apache-2.0
// Polls and stops the tasks of a RemoteDriver. Each task has its own timer and at most one poll in progress,
// so a blocked poll occupies one thread and delays only that task.
#include <algorithm>

#include "base/backoff.h"
#include "base/log.h"
#include "plugin-sdk/process/crash_format.h"
#include "plugin-sdk/process/remote_table.h"

namespace drover::sdk {
namespace {

constexpr int64_t kFailedLooksForEvent = 2;  // a single failure is not worth an event
constexpr int kFinalLogCopiesMax = 3;
constexpr int64_t kFastPollsUntilSecond = 6;  // after this many, the interval is about a second
constexpr int64_t kLogCopyNs = kSecond;       // per poll of a running task
constexpr int64_t kLookBeforeStopNs = 250 * kMillisecond;

void report_unreachable(detail::RemoteTaskState& task, const std::string& why) {
    {
        const std::lock_guard lock(task.mutex);
        if (!task.unreachable.empty()) return;
        task.unreachable = why.empty() ? "the status request failed" : why;
        task.emit_reachability();
    }
    log::warn("remote", "cannot poll a task", {{"task", task.id()}, {"error", why}});
}

// Counts a finished poll, and emits an event if the task has become unreachable or reachable.
void count_look(detail::RemoteTaskState& task, const Status& answered) {
    std::unique_lock lock(task.mutex);
    task.failed_looks = answered ? 0 : task.failed_looks + 1;
    const bool lost = task.failed_looks >= kFailedLooksForEvent;
    if (answered && !std::exchange(task.unreachable, {}).empty()) task.emit_reachability();
    lock.unlock();
    if (lost) report_unreachable(task, answered.error().message());
}

}  // namespace

thread_local const RemoteDriver::Table::TaskPtr* RemoteDriver::Table::current = nullptr;

RemoteDriver::Table::Scope::Scope(Table& table, const TaskPtr& task, std::optional<int64_t> timeout_ns,
                                  std::function<void()> on_timeout)
    : table_(table),
      outer_(current),
      with_caller_(current_call().stop, Forward{stop_}),
      with_table_(table.shutdown_.get_token(), Forward{stop_}) {
    std::optional<int64_t> deadline_ns = current_call().deadline_ns;
    if (timeout_ns) {
        const int64_t remaining_ns = current_call().remaining_ns(*timeout_ns);
        deadline_ns = std::chrono::nanoseconds(steady_after(remaining_ns).time_since_epoch()).count();
        timer_ =
            table.timers_.add(remaining_ns, [stop = stop_, on_timeout = std::move(on_timeout)]() mutable {
                if (on_timeout) on_timeout();
                stop.request_stop();
            });
    }
    call_.emplace(Call{stop_.get_token(), deadline_ns});
    current = &task;
}

RemoteDriver::Table::Scope::~Scope() {
    if (timer_) table_.timers_.cancel(*timer_);
    current = outer_;
}

void RemoteDriver::Table::shut_down() {
    shutdown_.request_stop();
    timers_.stop();
    for (ThreadPool* pool : {&polls_, &signals_, &kills_, &exits_, &removals_})
        pool->stop(ThreadPool::Queued::Drop);
}

// Logs an exception, because a background job has no caller to return it to.
void RemoteDriver::Table::post(ThreadPool& pool, const std::string& task_id, std::function<void()> job) {
    pool.post([this, task_id, job = std::move(job)] {
        if (shutdown_.stop_requested()) return;
        const ScopedCall scope({shutdown_.get_token()});
        const Status status = guarded(crash_format::kMonitoring, task_id, [&]() -> Status {
            job();
            return {};
        });
        if (!status)
            log::error("remote", "polling failed", {{"task", task_id}, {"error", status.error().message()}});
    });
}

int64_t RemoteDriver::Table::period_ns() const {
    const auto period =
        guarded("look_period_ns()", "", [&]() -> Result<int64_t> { return driver_.look_period_ns(); });
    return std::max(period.value_or(kSecond), kMillisecond);
}

void RemoteDriver::Table::begin_polling(const TaskPtr& task) {
    if (task->ended()) return;
    const std::lock_guard lock(task->mutex);
    task->on_reported_exit = [this, weak = std::weak_ptr(task)] {
        if (const TaskPtr reported = weak.lock())
            post(exits_, reported->id(), [this, reported] { static_cast<void>(look(reported)); });
    };
    schedule_poll(task, 0);
}

// Replaces the task's timer. The caller holds the task's mutex.
void RemoteDriver::Table::schedule_poll(const TaskPtr& task, int64_t delay_ns) {
    if (task->next_poll) timers_.cancel(*task->next_poll);
    task->next_poll = timers_.add(delay_ns, [this, weak = std::weak_ptr(task)] {
        const TaskPtr due = weak.lock();
        if (!due) return;
        const std::lock_guard lock(due->mutex);
        if (!std::exchange(due->polling, true)) post(polls_, due->id(), [this, due] { poll(due); });
    });
}

// Polls now, and then at intervals that grow back to the period.
void RemoteDriver::Table::poll_fast(const TaskPtr& task) {
    const std::lock_guard lock(task->mutex);
    task->fast_polls = 0;
    schedule_poll(task, 0);
}

void RemoteDriver::Table::poll(const TaskPtr& task) {
    static_cast<void>(look(task));  // it reports failures as events
    if (task->ended()) return;
    kill_in_background(task);
    const int64_t period = period_ns();
    const std::lock_guard lock(task->mutex);
    task->polling = false;
    schedule_poll(task,
                  task->fast_polls ? backoff_delay(kFastPollNs, period, (*task->fast_polls)++) : period);
}

Status RemoteDriver::Table::look(const TaskPtr& task) {
    const Record record = task->record();
    if (record.ended()) return {};
    std::unique_lock lock(task->mutex);
    std::optional<ExitResult> exit = task->reported_exit;
    lock.unlock();
    Status answered;
    if (!exit) {
        const auto status = guarded("look()", task->id(), [&] {
            const int64_t timeout_ns = driver_.remote_call_timeout_ns();
            const Scope scope(*this, task, timeout_ns, [task] {
                if (!task->ended()) report_unreachable(*task, "the status request timed out");
            });
            return driver_.look(record.remote_id);
        });
        if (status && status->ended) exit = status->exit;
        if (!status && status.error().code() == Code::NotFound)
            exit = ExitResult{.error = "the task's exit status is unknown: " + status.error().message()};
        else if (!status)
            answered = status.error();
        if (!task->ended() && !shutdown_.stop_requested()) count_look(*task, answered);
    }
    if (exit) {
        conclude(task, *exit);
    } else if (answered && !record.unwanted) {
        const auto copied = copy_logs(task, kLogCopyNs);
        if (copied) task->logs.failures = 0;
        if (!copied && ++task->logs.failures == kFailedLooksForEvent)
            task->emit("Cannot copy the task's output: " + copied.error().message());
    }
    lock.lock();
    ++task->finished_looks;
    task->changed.notify_all();
    return answered;
}

Result<bool> RemoteDriver::Table::copy_logs(const TaskPtr& task, int64_t duration_ns) {
    const Record record = task->record();
    const auto read = [&](RemoteLog log, uint64_t offset) {
        return call(task, "read_log()", [&] { return driver_.read_log(record.remote_id, log, offset); });
    };
    return task->logs.copy({record.stdout_path, record.stderr_path}, read, duration_ns);
}

// Reports the exit after the task's last output, unless that cannot be copied in several polls.
void RemoteDriver::Table::conclude(const TaskPtr& task, const ExitResult& exit) {
    const bool unwanted = task->record().unwanted;
    const auto copied = copy_logs(task, unwanted ? kLogCopyNs : 10 * kLogCopyNs);
    if (!copied.value_or(false)) {
        if (!unwanted && ++task->logs.final_failures < kFinalLogCopiesMax) {
            const int64_t delay_ns = std::min(period_ns(), kSecond);
            const std::lock_guard lock(task->mutex);
            task->fast_polls = kFastPollsUntilSecond;
            return schedule_poll(task, delay_ns);
        }
        task->emit("The end of the task's output is missing: " +
                   (copied ? "copying it took too long" : copied.error().message()));
    }
    task->finish(exit);
}

Status RemoteDriver::Table::signal(const TaskPtr& task, const std::string& name) {
    const std::string remote_id = task->record().remote_id;
    return call(task, "signal()", [&] { return driver_.signal(remote_id, name); });
}

// Sends SIGKILL if it is due and none has arrived. Each poll calls this, so a failure is repeated.
void RemoteDriver::Table::kill_in_background(const TaskPtr& task) {
    {
        const std::lock_guard lock(task->mutex);
        if (!task->must_die || std::exchange(task->killing, true)) return;
    }
    post(kills_, task->id(), [this, task] {
        const Status sent = task->ended() ? Status() : signal(task, "SIGKILL");
        if (sent || sent.error().code() == Code::NotFound) return poll_fast(task);
        std::unique_lock lock(task->mutex);
        const bool first = ++task->failed_kills == 1;
        lock.unlock();
        if (first) task->emit("Cannot send SIGKILL, and will keep trying: " + sent.error().message());
        lock.lock();
        task->killing = false;
        task->kill_error = sent.error();
        task->changed.notify_all();
    });
}

// Repeats the signal only while the system is unavailable. After a timeout it may have arrived, and many
// programs exit without cleaning up when they get a second one.
void RemoteDriver::Table::send_stop_signal(const TaskPtr& task, const std::string& name, int64_t timeout_ns) {
    const auto last_attempt = steady_after(timeout_ns - kSecond);
    while (!task->ended()) {
        const Status sent = signal(task, name);
        if (sent || sent.error().code() == Code::NotFound) return poll_fast(task);
        if (!task->ended() && !task->signal_error_reported.exchange(true))
            task->emit(fmt::format("Cannot send {}; SIGKILL follows after {}: {}", name,
                                   format_duration(timeout_ns), sent.error().message()));
        if (sent.error().code() != Code::Unavailable || steady_after(0) >= last_attempt) return;
        if (task->wait_for_exit(kSecond) || shutdown_.stop_requested()) return;
    }
}

// Makes every call of the subclass on another thread, so that none can delay the SIGKILL. That is sent even
// if the host cancels this call.
Status RemoteDriver::Table::stop(const TaskPtr& task, int64_t timeout_ns, const std::string& signal_name) {
    if (task->ended()) return {};
    const auto kill = [this, weak = std::weak_ptr(task)] {
        const TaskPtr due = weak.lock();
        if (!due) return;
        {
            const std::lock_guard lock(due->mutex);
            due->must_die = true;
        }
        kill_in_background(due);
    };
    std::unique_lock lock(task->mutex);
    const int64_t looks = task->finished_looks;
    task->kill_error.reset();
    lock.unlock();
    // A task that has just exited should report its own result, and needs no signal.
    poll_fast(task);
    task->wait(kLookBeforeStopNs,
               [&](const Record& record) { return record.ended() || task->finished_looks != looks; });
    if (task->ended()) return {};
    if (timeout_ns > 0)
        post(signals_, task->id(),
             [this, task, signal_name, timeout_ns] { send_stop_signal(task, signal_name, timeout_ns); });
    timers_.add(timeout_ns, kill);
    if (task->wait_for_exit(timeout_ns)) return {};
    task->wait(kKillNs, [&](const Record& record) { return record.ended() || task->kill_error; });
    if (task->ended()) return {};
    DROVER_CHECK(current_call().check());
    lock.lock();
    if (task->kill_error) return Error(*task->kill_error).context("send SIGKILL").with_retry(Retry::Yes);
    task->killing = false;  // the signal was lost or its call is blocked, so the next poll sends another
    return make_error(Code::DeadlineExceeded, "task {} was killed but is still running after {}", task->id(),
                      format_duration(kKillNs))
        .with_retry(Retry::Yes);
}

}  // namespace drover::sdk
