// SPDX-License-Identifier: Apache-2.0
// IsolationTargets: the files and volumes that an isolated task tries to reach, and the probe's plan for
// that. Private to the suite.
#pragma once
#include "plugin-sdk/testing/probe_files.h"
#include "plugin-sdk/testing/sample_task.h"

namespace drover::sdk::testing {

class IsolationTargets {
 public:
    IsolationTargets() = default;
    ~IsolationTargets();  // removes the files that it has put into the host's directories
    IsolationTargets(const IsolationTargets&) = delete;
    IsolationTargets& operator=(const IsolationTargets&) = delete;

    // Creates the targets and gives the task its volumes. Returns the steps that isolation_rules.h needs.
    Result<ProbePlan> prepare(const std::string& bench_dir, SampleTask& sample);
    // Adds what the host knows about the targets. The task must still be running.
    Observation add_effects(Observation seen) const;

 private:
    void add_host_files(const std::string& bench_dir, const SampleTask& sample, ProbePlan& plan);
    Status add_volumes(TaskConfig& task, ProbePlan& plan);

    std::vector<std::string> host_files_;
    std::string volumes_dir_;
};

// Returns steps that create a file in each of the usual directories.
ProbePlan plan_to_create_files();

}  // namespace drover::sdk::testing
