// SPDX-License-Identifier: Apache-2.0
// Observation: everything that the suite has learned about one task and the commands that it ran there. It is
// plain data, which ProbeRun collects and the rules judge. Private to the suite.
#pragma once
#include <functional>

#include "plugin-sdk/testing/host_process.h"
#include "plugin-sdk/testing/probe_report.h"
#include "plugin-sdk/testing/verdict.h"

namespace drover::sdk::testing {

// The last argument of each exec. A shell that interpreted it would split it, and run nothing else.
inline constexpr char kExecArgument[] = "two words;#$HOME";

// A process that a job controls: the task, or a command that exec runs in it.
struct Workload {
    // Returns true if it runs on another kernel than the suite, as under gVisor or in a virtual machine.
    bool is_guest() const { return report && !process; }
    // Returns its credentials on the host or, for a guest, on its own kernel.
    Result<Credentials> credentials() const;

    std::string name;                    // such as "the task" or "ExecTask"
    std::optional<ProbeReport> report;   // absent for a task that does not run the probe
    std::optional<HostProcess> process;  // absent for a guest, or if nothing identifies it
    // The files that it was to create, and that the host has under the same path or in the allocation.
    std::set<std::string> files_on_host, files_in_allocation;
};

struct Observation {
    // Returns the workload's own process or, without one, all of the task's processes on the host.
    std::vector<HostProcess> host_processes(const Workload& workload) const;
    // Leaves out supervisors, which may stay outside the limits. A runtime may move the processes that it
    // starts to a cgroup of its own, so its own limits prove nothing about them.
    std::vector<HostProcess> processes_to_limit(const Workload& workload) const;

    TaskConfig config;
    Capabilities capabilities;
    std::string network_id;  // file_id() of the given network namespace

    Workload task;
    std::vector<Workload> execs;
    std::vector<std::string> exec_errors;  // from the kinds of exec that should have run the probe

    HostProcess host;                     // the suite's own process
    std::vector<HostProcess> task_tree;   // SampleTask::processes()
    std::map<pid_t, HostProcess> marked;  // the processes that had the job's variables
    // file_id() of the files through which the task could leave its cgroups or raise its limits.
    std::set<std::string> cgroup_control_files;
    std::string private_file_version;  // of a file that only root may read, as in probe::kMatch
    bool changed_read_only_volume = false, left_setuid_root_file = false;
};

// Skips a check that needs the task's report.
inline Verdict not_asked() {
    return skipped("not proven: the task does not run the probe; see \"Not tested\"");
}

bool has_own_root(const Capabilities& capabilities);
// Returns true if a task's user is an account of its image, which may then be root.
bool has_image_users(const Capabilities& capabilities);

using Rule = std::function<Verdict(const Observation&, const Workload&)>;
// Applies a rule to the task and to each exec. Returns the first failure, or else the task's verdict.
Verdict apply_rule(const Observation& seen, const Rule& rule);

}  // namespace drover::sdk::testing
