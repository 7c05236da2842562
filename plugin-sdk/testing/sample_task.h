// SPDX-License-Identifier: Apache-2.0
// SampleTask: the configuration's running task in an allocation of its own, and its processes on this
// machine. A check changes `task` before it starts it. Private to the suite.
#pragma once
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/probe_placement.h"

namespace drover::sdk::testing {

class SampleTask {
 public:
    // `alloc_dir` names the allocation's directory within the bench's.
    static Result<SampleTask> create(Bench& bench, const std::string& alloc_dir = Bench::kAllocDir);

    // Returns the processes that have started on this machine since create(), oldest first.
    std::vector<pid_t> recent_processes() const;
    // Returns the task's first process and its descendants. The first is `reported_pid`, or else the oldest
    // one with the task's environment or stdout.
    std::vector<pid_t> processes() const;

    // These change the task's config; see probe_placement.h.
    std::optional<SleepUse> replace_sleep(const std::string& program);
    bool replace_sleep_argument(const std::string& argument);
    bool joins_group_networks() const;

    TaskConfig task;
    Capabilities capabilities;
    pid_t reported_pid = 0;

 private:
    SampleTask() = default;
    uint64_t created_ticks_ = 0;
};

// Skips a check that needs the task's processes.
Verdict no_local_process();

// Gives the task a group network as an agent would, runs `body`, and removes the task and the network.
Verdict with_group_network(Bench& bench, SampleTask& sample, const std::function<Verdict()>& body);

}  // namespace drover::sdk::testing
