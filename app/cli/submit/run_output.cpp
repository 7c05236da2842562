// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_output.h"

#include <condition_variable>
#include <list>
#include <mutex>
#include <set>
#include <thread>

#include "cli/job/plain_error.h"
#include "cli/output/format.h"
#include "cli/submit/line_merger.h"
#include "cli/submit/log_copy.h"
#include "model/status.h"

namespace drover::cli {
namespace {

// Each task takes two connections, and agents limit those of one address. Further tasks wait for their turn.
constexpr size_t kFollowedTasksMax = 16;
constexpr size_t kHeldLineBytesMax = 1u << 20;
constexpr auto kSilenceReportedAfter = std::chrono::seconds(3);

// Copies the logs of tasks on worker threads. The attempts of one index are copied one after another.
class OutputCopier {
 public:
    OutputCopier(const Streams& io, const api::Client& client, const RunWatcher& watcher, bool follow)
        : io_(io), client_(client), watcher_(watcher), follow_(follow) {}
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
    void track(const model::AllocationListStub& alloc, const std::string& task, TaskLogs::State state,
               std::optional<int64_t> last_lines) {
        const auto [entry, added] = sources_.try_emplace(std::pair(alloc.id(), task));
        auto& source = entry->second;
        source.logs.state = state;
        if (!added) return;
        source.logs.alloc_id = alloc.id();
        source.logs.task = task;
        source.logs.last_lines = last_lines;
        // A service's allocations can share a name, and do not end.
        source.name = watcher_.is_service() ? alloc.id() : alloc.name();
        source.node = alloc.node_name();
        source.subject = watcher_.subject_of(alloc);
        if (watcher_.has_several_indexes())
            source.label = for_terminal(fmt::format("[{}] ", watcher_.label_of(alloc)));
        source.attempt = ++attempts_[{source.name, task}];
        if (watcher_.is_service() && tracks_earlier_tasks_)
            print_run_note(io_, fmt::format("Task {:?} of allocation {:.8} started on node {:?}", task,
                                            alloc.id(), source.node));
        const std::lock_guard lock(mutex_);
        queued_.push_back(&source);
        if (follow_ && watcher_.is_service() && queued_.size() + busy_.size() == kFollowedTasksMax + 1)
            print_run_note(io_,
                           fmt::format("Only {} tasks are followed. Select others with JOB[INDEXES] or -task",
                                       kFollowedTasksMax));
        if (workers_.size() < (follow_ ? kFollowedTasksMax : 1)) workers_.emplace_back([this] { work(); });
        changed_.notify_all();
    }

    // Marks the tasks whose allocations were garbage-collected while they were followed.
    void keep_only(const std::set<std::string>& alloc_ids) {
        tracks_earlier_tasks_ = true;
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
        if (io_.err_is_terminal && !follow_) report_silent_nodes();
        for (auto& worker : std::exchange(workers_, {})) worker.join();
        return complete_;
    }

 private:
    using TaskKey = std::pair<std::string, std::string>;  // an allocation's ID or name, and a task
    struct Source {
        TaskLogs logs;
        std::string name, node, subject;
        std::string label;  // begins each line; empty for a run with one index
        int attempt = 0;
    };

    // Waits for all copies. The servers wait for a node's answer until they take it to be down.
    void report_silent_nodes() {
        std::set<std::string> reported;
        std::unique_lock lock(mutex_);
        const auto is_done = [this] { return queued_.empty() && busy_.empty(); };
        for (uint64_t seen = writes_; !changed_.wait_for(lock, kSilenceReportedAfter, is_done);
             seen = writes_)
            for (const auto& [key, node] : busy_)
                if (seen == writes_ && !is_printing_ && reported.insert(node).second)
                    print_run_note(io_, fmt::format("Waiting for node {:?}, which has the logs and does not "
                                                    "answer. To check it: drover node status {}",
                                                    node, shell_word(node)));
    }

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
            const auto busy = busy_.emplace(TaskKey(source.name, source.logs.task), source.node).first;
            lock.unlock();
            copy_both(source);
            lock.lock();
            busy_.erase(busy);
            changed_.notify_all();
        }
    }

    void copy_both(const Source& source) {
        if (source.attempt > 1)
            print_run_note(io_, fmt::format("Attempt {} of {} started on node {:?}", source.attempt,
                                            source.subject, source.node));
        Status output, errors;
        std::thread thread;
        if (follow_) thread = std::thread([&] { errors = copy(source, false); });
        output = copy(source, true);
        if (follow_)
            thread.join();
        else
            errors = copy(source, false);
        if (output && errors) return;
        complete_ = false;
        const Error& error = output ? errors.error() : output.error();
        const bool node_is_down = source.logs.state == TaskLogs::State::Unreachable &&
                                  is_transient_error(error) && error.code() != Code::OutOfRange;
        print_run_note(
            io_, node_is_down
                     ? fmt::format("The last output of {} may be missing, because node {:?} is unreachable",
                                   source.subject, source.node)
                     : fmt::format("The output of {} is incomplete: {}", source.subject,
                                   plain_error(error, "read-logs").message()));
    }

    Status copy(const Source& source, bool is_stdout) {
        const auto& print = is_stdout ? io_.out : io_.err;
        auto& merger = is_stdout ? stdout_lines_ : stderr_lines_;
        const bool labelled = !source.label.empty();
        auto client = attached_client(client_);
        // The tasks of a single index count as one source, so that their output stays unchanged.
        const void* id = labelled ? static_cast<const void*>(&source) : this;
        std::string held;  // the beginning of a line, until its end or a pause
        const auto write = [&](std::string_view data) {
            held += data;
            const bool all = !labelled || data.empty() || held.size() > kHeldLineBytesMax;
            const size_t end = all ? held.size() : held.rfind('\n') + 1;
            if (end == 0) return;
            const std::lock_guard lock(output_mutex_);
            const auto text = std::string_view(held).substr(0, end);
            is_printing_ = true;
            print(merger.add(id, source.label, text));
            ++writes_;
            is_printing_ = false;
            held.erase(0, end);
        };
        auto copied = copy_task_log(client, source.logs, is_stdout ? "stdout" : "stderr", follow_, write);
        write("");
        const std::lock_guard lock(output_mutex_);
        if (labelled || (is_stdout ? io_.out_is_terminal : io_.err_is_terminal)) print(merger.finish(id));
        return copied;
    }

    const Streams& io_;
    const api::Client& client_;
    const RunWatcher& watcher_;  // only for the owner's thread
    const bool follow_;
    // Only the owner's thread uses these four.
    bool tracks_earlier_tasks_ = false;  // so a further task has started since the command began
    std::map<TaskKey, Source> sources_;
    std::map<TaskKey, int> attempts_;
    std::vector<std::thread> workers_;

    std::mutex mutex_;
    std::condition_variable changed_;
    std::list<const Source*> queued_;
    std::map<TaskKey, std::string> busy_;  // with their nodes
    bool closed_ = false;

    std::mutex output_mutex_;
    LineMerger stdout_lines_, stderr_lines_;
    std::atomic<bool> complete_ = true;
    std::atomic<uint64_t> writes_ = 0;
    std::atomic<bool> is_printing_ = false;  // a pager can block that for any time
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
bool track_started_tasks(const RunWatcher& watcher, const std::string& only_task,
                         std::optional<int64_t> last_lines, OutputCopier& copier) {
    bool active = false;
    std::set<std::string> ids;
    for (const auto& alloc : watcher.allocations()) {
        ids.insert(alloc.id());
        const auto state = log_state_of(alloc, watcher.run().ended());
        std::set<std::pair<int64_t, std::string>> started;
        for (const auto& [task, progress] : alloc.task_states())
            if (progress.started_at() > 0 && (only_task.empty() || task == only_task))
                started.emplace(progress.started_at(), task);
        for (const auto& [time, task] : started) copier.track(alloc, task, state, last_lines);
        active |= state == TaskLogs::State::Running;
    }
    copier.keep_only(ids);
    return active;
}

}  // namespace

Result<bool> print_run_output(const Streams& io, const api::Client& client, RunWatcher& watcher,
                              const OutputSelection& selection) {
    const bool follow = selection.follow;
    OutputCopier copier(io, client, watcher, follow);
    for (auto last_lines = selection.last_lines;; last_lines.reset()) {
        if (follow) watcher.report_repeats();
        const bool active = track_started_tasks(watcher, selection.task, last_lines, copier);
        const bool ended = watcher.run().ended();
        if (!follow || (ended && !active)) return copier.finish();
        watcher.report_wait();
        DROVER_CHECK(ended ? watcher.update(kSecond / 4) : watcher.update());
    }
}

}  // namespace drover::cli
