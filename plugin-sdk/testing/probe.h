// SPDX-License-Identifier: Apache-2.0
// Probe: starts the "running" task with the settings under test, and finds its process on this machine.
// Inspecting that process from outside needs neither a shell in the task nor the driver's exec, which could
// apply other settings than the task has. Private to the suite.
#pragma once
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/process_view.h"

namespace drover::sdk::testing {

class Probe {
 public:
    using Assertion = std::function<Verdict(const ProcessView&)>;

    // Prepares a task in a new allocation. Change `task` before starting it.
    static Result<Probe> create(Bench& bench);

    // Starts the task and waits for its process. Skips if it has none on this machine.
    Verdict start();
    // Starts the task, and repeats `assertion` until it no longer fails or the time is up.
    Verdict expect(const Assertion& assertion, int64_t timeout_ns = 2 * kSecond);
    // Like expect(), for a setting that no capability promises: a driver may reject it, but not ignore it.
    Verdict expect_unless_rejected(const Assertion& assertion);

    // Returns the task's processes. The last is the innermost one: the workload, below any launcher or init.
    std::vector<ProcessView> processes() const;
    bool has_own_root() const;
    bool was_rejected() const { return rejected_; }

    TaskConfig task;
    Capabilities capabilities;

 private:
    explicit Probe(Bench& bench) : bench_(&bench) {}
    ProcessView workload() const;  // PID 0 if there is none

    Bench* bench_;
    uint64_t start_ticks_ = 0;
    pid_t reported_pid_ = 0;
    bool rejected_ = false;  // StartTask returned an error
};

// Gives the task a group network as an agent would, runs `body`, and removes the task and the network.
Verdict with_group_network(Bench& bench, Probe& probe, const std::function<Verdict()>& body);

bool can_use_controller(const Bench& bench, const std::string& controller);
// Reads a numeric setting from each cgroup that contains `process` but not this program.
Result<std::set<int64_t>> cgroup_settings(const ProcessView& process, std::string_view controller,
                                          std::string_view file);

}  // namespace drover::sdk::testing
