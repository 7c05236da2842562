// SPDX-License-Identifier: Apache-2.0
// ProbeRun: starts a sample task with the probe as its program, runs the probe through each kind of exec, and
// collects the Observation. If the task cannot run the probe, it starts unchanged, and has no report. Private
// to the suite.
#pragma once
#include "plugin-sdk/testing/probe_files.h"
#include "plugin-sdk/testing/sample_task.h"

namespace drover::sdk::testing {

Result<ProbeSupport> probe_support(Bench& bench);

class ProbeRun {
 public:
    // The task and each exec follow `plan`.
    ProbeRun(Bench& bench, SampleTask& sample, ProbePlan plan = {});
    ~ProbeRun();  // waits until the probe has removed the files that it has created
    ProbeRun(const ProbeRun&) = delete;
    ProbeRun& operator=(const ProbeRun&) = delete;

    // Starts the task and waits for its report. Skips if nothing about the task can be observed.
    Verdict start();
    // Like start(), but skips if the task does not run the probe.
    Verdict start_with_probe();
    // Like start(), for a setting that no capability promises: a driver may reject it, but not ignore it.
    Verdict start_unless_rejected();
    // Starts the task without the probe, and waits for its processes. Skips if this machine has none.
    Verdict start_unchanged();
    // Runs the probe through each kind of exec, before and after a recover().
    Status observe_execs();
    // Kills the plugin, and recovers the task in a new one.
    Status recover();

    const Observation& seen() const { return seen_; }
    ProbeReport task_report();  // with the signals that have arrived so far
    void release_task();        // lets the probe exit with 0
    bool is_main_process() const { return is_main_process_; }
    bool was_refused() const { return rejected_ || exited_; }

 private:
    friend Result<ProbeSupport> probe_support(Bench& bench);
    struct ExecKind;

    Verdict start_probe();
    Status start_task();
    bool has_exited();
    Verdict exit_failure();
    Status observe_host();
    void find_marked_processes();
    std::optional<pid_t> find_probe(const std::string& role) const;
    Result<Workload> inspect(const std::string& role) const;
    Status observe_exec(const ExecKind& kind);
    Result<Workload> exec_probe(const ExecKind& kind, const std::string& program);

    Bench& bench_;
    SampleTask& sample_;
    ProbeFiles files_;
    Observation seen_;
    StartedTask started_;
    int execs_ = 0;
    bool is_main_process_ = false, rejected_ = false, exited_ = false, recovered_ = false;
};

// Starts the task and judges its report. Skips if the task does not run the probe.
Verdict judge_report(Bench& bench, SampleTask& sample, ProbePlan plan,
                     const std::function<Verdict(const ProbeReport&)>& judge);

}  // namespace drover::sdk::testing
