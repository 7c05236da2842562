// SPDX-License-Identifier: Apache-2.0
// Runs a trial container, to find out whether the OCI runtime works on this host.
#pragma once
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/clock.h"
#include "drover/process_task.h"
#include "drover/types.h"

namespace drover::drivers::oci {

struct ContainerTrial {
    std::string task_id;               // from trial_task_id()
    std::string dir;                   // the bundle
    std::string task_cgroup;           // the one that a task with this ID would get
    std::vector<std::string> command;  // for error messages
    // Writes the bundle, and returns its launch_spec().
    std::function<Result<sdk::ProcessSpec>(const sdk::TaskConfig&, const std::string& group_path)> prepare;
    std::function<Status()> cleanup;  // removes the bundle; also called before prepare()
};

// Returns the same ID for each trial of one driver of one agent.
std::string trial_task_id(const std::string& driver, const std::string& state_dir,
                          const std::string& cgroup_parent);
// Returns true if a trial timed out, or lacked disk space or memory. That says nothing about the runtime.
bool is_inconclusive(const Error& error);
// Returns the container's output. If this process is killed, the container ends by itself, and the next trial
// removes what it left.
Result<std::string> run_trial(const ContainerTrial& trial);

// Returns a string that changes when the file is replaced or modified.
Result<std::string> file_identity(const std::string& path);

// Runs trials on another thread, so that a slow one does not hold up a fingerprint. Thread-safe.
class BackgroundTrial {
 public:
    explicit BackgroundTrial(int64_t wait_ns = kSecond) : wait_(wait_ns) {}

    // Starts `trial` if `identity` has changed or the last result was a failure, and waits for at most
    // `wait_ns`. Returns the last result, initially a success. A trial that times out or lacks disk space or
    // memory leaves that unchanged. If the trial outlasts the wait, it calls `finished_late`, which must not
    // block.
    Status check(const std::string& identity, std::function<Status()> trial,
                 std::function<void()> finished_late);

 private:
    bool finish(Status result);  // returns true if the wait is over

    const std::chrono::nanoseconds wait_;
    std::mutex mutex_;
    std::condition_variable finished_;
    std::string identity_;
    Status result_;
    std::chrono::steady_clock::time_point wait_until_;
    bool running_ = false;
    bool unreported_ = false;  // or the call that fetches a late failure would start the next trial at once
    std::jthread thread_;      // last, so that it is joined first
};

}  // namespace drover::drivers::oci
