// SPDX-License-Identifier: Apache-2.0
// What ProcessHost and ProcessTask share. The watch thread owns the connections; a task's status sits behind
// its own mutex, because any thread may ask for it.
#pragma once
#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <thread>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/sys/shim_wire.h"
#include "drover/process_task.h"
#include "plugin-sdk/process/shim_client.h"

namespace drover::sdk {

struct ProcessTask::Impl {
    // Set before the task is shared, constant afterwards.
    std::string id;
    std::string dir;
    UniqueFd dir_fd;
    UniqueFd pidfd;  // invalid when the process was gone already
    std::optional<cgroup::Cgroup> group;
    std::mutex stats_mutex;
    std::unique_ptr<cgroup::StatsReader> stats;  // from the first sample on
    ProcessHost::Impl* host = nullptr;

    mutable std::mutex mutex;
    mutable std::condition_variable changed;
    ProcessStatus status;
    std::vector<std::function<void(const ProcessStatus&)>> callbacks;

    // Of the watch thread, once the task was handed to it.
    UniqueFd connection;
    std::string received;
    int64_t retry_at_ns = 0;  // when not connected
    Backoff retry_backoff{2 * kMillisecond, 200 * kMillisecond};
    int64_t next_adopt_ns = 0;  // not before
    Backoff adopt_backoff{kSecond / 2, 30 * kSecond};

    // Takes the end over and calls back; later calls change nothing.
    void finish(const shim::Record& record);
    bool ended() const;
};

ProcessStatus to_status(const shim::Record& record);

struct ProcessHost::Impl {
    ProcessHostOptions options;
    std::string shim;
    std::unique_ptr<ShimServer> shims;

    std::thread thread;
    UniqueFd epoll;
    UniqueFd wake;
    std::atomic<bool> stopping{false};
    std::mutex mutex;  // of `added`; held while its connections begin to be polled
    std::vector<std::shared_ptr<ProcessTask::Impl>> added;

    // Of the watch thread: tasks that have not ended, by connection or waiting for one.
    std::map<int, std::shared_ptr<ProcessTask::Impl>> connected;
    std::vector<std::shared_ptr<ProcessTask::Impl>> retrying;
    // Its too: tasks that have ended, the oldest first, whose record goes to disk if they are not destroyed before.
    struct Unsynced {
        std::weak_ptr<ProcessTask::Impl> task;
        int64_t sync_at_ns = 0;
    };
    std::deque<Unsynced> unsynced;

    void watch(std::shared_ptr<ProcessTask::Impl> task);  // any thread; `connection`: the one that its start came by
    bool poll(int fd);                                    // any thread
    void close_connection(ProcessTask::Impl& task);
    void take_added();
    void run();
    void read_connection(int fd);
    void lose_connection(int fd);
    void end_what_is_left(const ProcessTask::Impl& task);
    void sync_later(const std::shared_ptr<ProcessTask::Impl>& task);
    void sync_next(int64_t now);
    static void sync_end(const ProcessTask::Impl& task);
    int poll_timeout_ms() const;
    // True when the task needs no more attempts: connected or ended.
    bool attempt(const std::shared_ptr<ProcessTask::Impl>& task);

    Result<std::shared_ptr<ProcessTask::Impl>> make_task(const std::string& id, const std::string& dir);
    // The record of the start; task.connection is the shim's from then on.
    Result<shim::Record> run_shim(ProcessTask::Impl& task, int64_t timeout_ns);
    // Removes what a start left that got nowhere. Unavailable: it may get somewhere yet.
    Status clear_unstarted(ProcessTask::Impl* task);
    // The bytes of the task's file, with the files of its group; makes nothing yet.
    Status place(const ProcessSpec& spec, std::optional<cgroup::Cgroup>* group, std::string* task_bytes);
};

// Removes what a task directory holds except FIFOs, then the directory when nothing is left.
// The caller has its lock.
Status clear_task_dir(const std::string& dir);

constexpr int64_t kShimAnswerNs = 20'000'000'000;  // far beyond what a healthy shim takes, its kill included

}  // namespace drover::sdk
