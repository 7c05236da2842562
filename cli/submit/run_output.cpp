// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_output.h"

#include <condition_variable>
#include <list>
#include <mutex>
#include <set>
#include <thread>

#include "cli/submit/log_copy.h"
#include "model/status.h"

namespace drover::cli {
namespace {

// Each task takes two connections, and agents limit those of one address. Further tasks wait for their turn.
constexpr size_t kFollowedTasksMax = 16;
constexpr size_t kHeldLineBytesMax = 1u << 20;

// Copies the logs of tasks on worker threads. The attempts of one index are copied one after another.
class OutputCopier {
 public:
    OutputCopier(const Streams& io, const api::Client& client, bool follow, bool whole_lines)
        : io_(io), client_(client), follow_(follow), whole_lines_(whole_lines) {}
    ~OutputCopier() {
        for (auto& [key, source] : sources_) source.logs.state = TaskLogs::State::Abandoned;
        {
            const std::lock_guard lock(mutex_);
            queued_.clear();
        }
        finish();
    }
    OutputCopier(const OutputCopier&) = delete;
    OutputCopier& operator=(const OutputCopier&) = delete;

    // Starts to copy a task's logs, or updates the task's state.
    void track(const model::AllocationListStub& alloc, const std::string& task, TaskLogs::State state) {
        const auto [entry, added] = sources_.try_emplace(std::pair(alloc.id(), task));
        auto& source = entry->second;
        source.logs.state = state;
        if (!added) return;
        source.logs.alloc_id = alloc.id();
        source.logs.task = task;
        source.name = alloc.name();
        source.attempt = ++attempts_[{alloc.name(), task}];
        const std::lock_guard lock(mutex_);
        queued_.push_back(&source);
        if (workers_.size() < (follow_ ? kFollowedTasksMax : 1)) workers_.emplace_back([this] { work(); });
        changed_.notify_all();
    }

    // Marks the tasks whose allocations were garbage-collected while they were followed.
    void keep_only(const std::set<std::string>& alloc_ids) {
        for (auto& [key, source] : sources_)
            if (!alloc_ids.contains(key.first)) source.logs.state = TaskLogs::State::Unreachable;
    }

    // Waits for all copies. Returns false if one is incomplete.
    bool finish() {
        {
            const std::lock_guard lock(mutex_);
            closed_ = true;
        }
        changed_.notify_all();
        for (auto& worker : std::exchange(workers_, {})) worker.join();
        return complete_;
    }

 private:
    using TaskKey = std::pair<std::string, std::string>;  // an allocation's ID or name, and a task
    struct Source {
        TaskLogs logs;
        std::string name;
        int attempt = 0;
    };

    void work() {
        std::unique_lock lock(mutex_);
        while (!closed_ || !queued_.empty()) {
            const auto next = std::ranges::find_if(queued_, [&](const Source* one) {
                return !busy_.contains({one->name, one->logs.task});
            });
            if (next == queued_.end()) {
                changed_.wait(lock);
                continue;
            }
            const Source& source = **next;
            queued_.erase(next);
            const auto busy = busy_.emplace(source.name, source.logs.task).first;
            lock.unlock();
            copy_both(source);
            lock.lock();
            busy_.erase(busy);
            changed_.notify_all();
        }
    }

    void copy_both(const Source& source) {
        if (source.attempt > 1)
            print_run_note(io_, fmt::format("Attempt {} of {}", source.attempt, source.name));
        std::thread errors;
        if (follow_) errors = std::thread([&] { copy(source, "stderr", io_.err); });
        copy(source, "stdout", io_.out);
        follow_ ? errors.join() : copy(source, "stderr", io_.err);
    }

    void copy(const Source& source, const std::string& type,
              const std::function<void(std::string_view)>& print) {
        auto client = attached_client(client_);
        std::string held;  // the beginning of a line, until its end or a pause
        const auto write = [&](std::string_view data) {
            held += data;
            const bool all = !whole_lines_ || data.empty() || held.size() > kHeldLineBytesMax;
            const size_t end = all ? held.size() : held.rfind('\n') + 1;
            if (end == 0) return;
            const std::lock_guard lock(output_mutex_);
            print(std::string_view(held).substr(0, end));
            held.erase(0, end);
        };
        const auto copied = copy_task_log(client, source.logs, type, follow_, write);
        write("");
        if (copied) return;
        complete_ = false;
        print_run_note(
            io_, fmt::format("The {} of {} is incomplete: {}", type, source.name, copied.error().message()));
    }

    const Streams& io_;
    const api::Client& client_;
    const bool follow_;
    const bool whole_lines_;
    // Only the owner's thread uses these three.
    std::map<TaskKey, Source> sources_;
    std::map<TaskKey, int> attempts_;
    std::vector<std::thread> workers_;

    std::mutex mutex_;
    std::condition_variable changed_;
    std::list<const Source*> queued_;
    std::set<TaskKey> busy_;
    bool closed_ = false;

    std::mutex output_mutex_;
    std::atomic<bool> complete_ = true;
};

TaskLogs::State log_state_of(const model::AllocationListStub& alloc, bool run_ended) {
    const auto& status = alloc.client_status();
    if (status == model::kAllocClientComplete || status == model::kAllocClientFailed)
        return TaskLogs::State::Ended;
    // A disconnected node may return, but not if its allocation has been replaced.
    const bool is_given_up =
        status == model::kAllocClientUnknown && (run_ended || !alloc.next_allocation().empty());
    return status == model::kAllocClientLost || is_given_up ? TaskLogs::State::Unreachable
                                                            : TaskLogs::State::Running;
}

// Returns true if an allocation is still active.
bool track_started_tasks(const RunWatcher& watcher, const std::string& only_task, OutputCopier& copier) {
    bool active = false;
    std::set<std::string> ids;
    for (const auto& alloc : watcher.allocations()) {
        ids.insert(alloc.id());
        const auto state = log_state_of(alloc, watcher.run().ended());
        std::set<std::pair<int64_t, std::string>> started;
        for (const auto& [task, progress] : alloc.task_states())
            if (progress.started_at() > 0 && (only_task.empty() || task == only_task))
                started.emplace(progress.started_at(), task);
        for (const auto& [time, task] : started) copier.track(alloc, task, state);
        active |= state == TaskLogs::State::Running;
    }
    copier.keep_only(ids);
    return active;
}

}  // namespace

Result<bool> print_run_output(const Streams& io, const api::Client& client, RunWatcher& watcher, bool follow,
                              const std::string& task) {
    int64_t indexes = 0;
    for (const auto& [status, count] : watcher.run().counts()) indexes += count;
    OutputCopier copier(io, client, follow, indexes > 1);
    for (;;) {
        const bool active = track_started_tasks(watcher, task, copier);
        const bool ended = watcher.run().ended();
        if (!follow || (ended && !active)) return copier.finish();
        watcher.report_wait();
        DROVER_CHECK(ended ? watcher.update(kSecond / 4) : watcher.update());
    }
}

}  // namespace drover::cli
