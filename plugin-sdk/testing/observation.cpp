// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/observation.h"

namespace drover::sdk::testing {

Result<Credentials> Workload::credentials() const {
    if (process) return process->credentials;
    return Credentials::parse(report.value_or(ProbeReport())[probe::kStatus]);
}

std::vector<HostProcess> Observation::host_processes(const Workload& workload) const {
    return workload.process ? std::vector{*workload.process} : task_tree;
}

std::vector<HostProcess> Observation::processes_to_limit(const Workload& workload) const {
    if (workload.process) return {*workload.process};
    std::vector<HostProcess> childless;
    for (const HostProcess& process : task_tree)
        if (std::ranges::count(task_tree, process.pid, &HostProcess::parent) == 0)
            childless.push_back(process);
    return childless;
}

bool has_own_root(const Capabilities& capabilities) {
    return capabilities.fs_isolation == FsIsolation::Chroot ||
           capabilities.fs_isolation == FsIsolation::Image;
}

bool has_image_users(const Capabilities& capabilities) {
    return capabilities.fs_isolation == FsIsolation::Image && !capabilities.host_users;
}

Verdict apply_rule(const Observation& seen, const Rule& rule) {
    Verdict of_task = rule(seen, seen.task);
    if (of_task.outcome == Outcome::Fail) return failed("{}: {}", seen.task.name, of_task.detail);
    for (const Workload& exec : seen.execs)
        if (const Verdict verdict = rule(seen, exec); verdict.outcome == Outcome::Fail)
            return failed("{}: {}", exec.name, verdict.detail);
    return of_task;
}

}  // namespace drover::sdk::testing
