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

}  // namespace drover::sdk::testing
