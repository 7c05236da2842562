// SPDX-License-Identifier: Apache-2.0
// The implementation of RemoteDriver. remote_lifecycle.cpp starts, recovers and removes tasks, and
// remote_polling.cpp polls and stops them.
#pragma once
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>

#include "base/clock.h"
#include "base/thread_pool.h"
#include "drover/remote_driver.h"
#include "plugin-sdk/process/guard.h"
#include "plugin-sdk/process/remote_task.h"
#include "plugin-sdk/process/timers.h"

namespace drover::sdk {

class RemoteDriver::Table {
 public:
    using Task = detail::RemoteTaskState;
    using TaskPtr = std::shared_ptr<Task>;
    using Record = detail::RemoteRecord;

    explicit Table(RemoteDriver& driver) : driver_(driver) {}

    Result<StartedTask> start(const TaskConfig& config);
    Status recover(const TaskConfig& config);
    Status stop(const TaskPtr& task, int64_t timeout_ns, const std::string& signal);
    Status destroy(const std::string& task_id, Force force);
    Result<std::vector<std::string>> stored_ids() const;
    // Polls the task on this thread, copies its output, and records its exit if it has ended.
    Status look(const TaskPtr& task);
    Status signal(const TaskPtr& task, const std::string& name);

    // These cover only the tasks that the host has started or recovered.
    Result<TaskPtr> attached(const std::string& task_id) const;
    std::vector<RemoteTask> all_attached() const;

    void shut_down();

    // The task for which this thread is calling the subclass, or null.
    static thread_local const TaskPtr* current;

    mutable std::mutex mutex;  // guards configured_dir, attached_, unwanted_ and locked_
    std::string configured_dir;
    std::atomic<bool> lacks_find = false;  // set by the default find()

 private:
    static constexpr int64_t kKillNs = kMinute;                // how long a killed task may take to end
    static constexpr int64_t kFastPollNs = 20 * kMillisecond;  // the first delay while an exit is expected
    static constexpr size_t kThreadsMax = 64;

    // Sets current_call() and current_task() for one call of the subclass.
    class Scope {
     public:
        // When `timeout_ns` has passed, runs `on_timeout`, which must not block, and stops the call.
        Scope(Table& table, const TaskPtr& task, std::optional<int64_t> timeout_ns,
              std::function<void()> on_timeout = {});
        ~Scope();

     private:
        struct Forward {
            std::stop_source target;
            void operator()() { target.request_stop(); }
        };
        Table& table_;
        const TaskPtr* const outer_;
        std::stop_source stop_;
        std::stop_callback<Forward> with_caller_, with_table_;
        std::optional<Timers::Id> timer_;
        std::optional<ScopedCall> call_;
    };
    template <class Function>
    auto call(const TaskPtr& task, std::string_view name, Function&& function) -> decltype(function()) {
        return guarded(name, task->id(), [&] {
            const Scope scope(*this, task, driver_.remote_call_timeout_ns());
            return function();
        });
    }

    // Starting, recovering and removing a task exclude each other. The lock is held while the result exists.
    enum class Purpose { Start, Other };
    enum class Wait { No, Yes };
    using TaskLock = std::shared_ptr<void>;
    Result<TaskLock> lock_task(const std::string& task_id, Purpose purpose, Wait wait);

    // remote_lifecycle.cpp. Functions that take a task need its lock.
    std::string records_dir() const { return driver_.state_dir() + "/tasks"; }
    std::string owner(const std::string& node_id) const;
    TaskPtr make_task(Record record) const;
    Result<TaskPtr> load(const std::string& task_id) const;
    void attach(const TaskPtr& task);
    void resume_removals(const std::string& node_id);
    Status remove_failed_starts(const TaskConfig& config);
    Status submit(const TaskPtr& task, const TaskConfig& config);
    Result<bool> find(const TaskPtr& task);
    Status remove(const TaskPtr& task, int64_t patience_ns);
    Status remove_remote(const TaskPtr& task, int64_t patience_ns);
    void remove_later(const std::string& task_id, int64_t failures);
    void await_late_arrival(const Record& record, int64_t waited_ns);

    // remote_polling.cpp
    void post(ThreadPool& pool, const std::string& task_id, std::function<void()> job);
    int64_t period_ns() const;
    void begin_polling(const TaskPtr& task);
    void schedule_poll(const TaskPtr& task, int64_t delay_ns);
    void poll_fast(const TaskPtr& task);
    void poll(const TaskPtr& task);
    void send_stop_signal(const TaskPtr& task, const std::string& name, int64_t timeout_ns);
    void kill_in_background(const TaskPtr& task);
    void conclude(const TaskPtr& task, const ExitResult& exit);
    Result<bool> copy_logs(const TaskPtr& task, int64_t duration_ns);

    RemoteDriver& driver_;
    std::map<std::string, TaskPtr> attached_;
    // The tasks that a background job is trying to remove. They are kept here in case the disk is full.
    std::map<std::string, TaskPtr> unwanted_;
    std::map<std::string, Purpose> locked_;
    std::condition_variable_any unlocked_;
    std::atomic<bool> removals_resumed_ = false;
    std::stop_source shutdown_;
    Timers timers_;
    // Each kind of job has its own threads, so that blocked calls of one kind delay no other.
    ThreadPool polls_{{.threads_max = kThreadsMax}};
    ThreadPool signals_{{.threads_max = kThreadsMax}};
    ThreadPool kills_{{.threads_max = kThreadsMax}};
    ThreadPool exits_{{.threads_max = kThreadsMax}};
    ThreadPool removals_{{.threads_max = kThreadsMax}};
};

}  // namespace drover::sdk
