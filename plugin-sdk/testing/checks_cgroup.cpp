// SPDX-License-Identifier: Apache-2.0
// Checks a task's resource limits, and that its cgroups are removed with it.
#include <dirent.h>
#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cgroup/cgroup.h"
#include "plugin-sdk/testing/probe_run.h"

namespace drover::sdk::testing {
namespace {

using CgroupDirs = std::set<std::string>;

bool is_cgroup_v2() {
    return cgroup::mounted().version == cgroup::Version::V2;
}

// The protocol has no capability for limits. Drivers without isolation, like raw_exec, need not apply them.
Verdict limit_missing(const SampleTask& sample, std::string_view limit) {
    if (sample.capabilities.fs_isolation == FsIsolation::None)
        return skipped("the driver does not apply {}, which is optional without fs_isolation", limit);
    return failed("the driver does not apply {}, or its runtime moves the task out of the task's cgroup",
                  limit);
}

// Starts the task, and judges each of the host's processes that run it.
Verdict judge_host_processes(Bench& bench, SampleTask& sample, Verdict (ProbeRun::*start)(),
                             const std::function<Verdict(const HostProcess&)>& judge) {
    ProbeRun run(bench, sample);
    if (Verdict started = (run.*start)(); started.outcome != Outcome::Pass) return started;
    Verdict verdict = no_local_process();
    for (const HostProcess& process : run.seen().processes_to_limit(run.seen().task))
        if (verdict = judge(process); verdict.outcome != Outcome::Pass) break;
    return verdict;
}

template <int64_t MemoryMaxMb>
Verdict check_memory_limit(Bench& bench) {
    constexpr int64_t kMemoryMb = 272, kExpectedMb = std::max(kMemoryMb, MemoryMaxMb);
    if (!bench.has_controller("memory")) return skipped("the memory cgroup controller is not available");
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    sample.task.resources.memory_mb = kMemoryMb;
    sample.task.resources.memory_max_mb = MemoryMaxMb;
    sample.task.resources.linux_resources.memory_limit_bytes = kExpectedMb << 20;
    return judge_host_processes(bench, sample, &ProbeRun::start, [&](const HostProcess& process) {
        std::set<int64_t> limits;
        for (const auto& [dir, limit] : process.memory_limits) limits.insert(limit);
        if (limits.empty()) return limit_missing(sample, "the memory limit");
        const int64_t found_mb = *limits.begin() >> 20;
        // A driver may add the overhead of its runtime, such as a hypervisor.
        if (found_mb < kExpectedMb || found_mb > 2 * kExpectedMb)
            return failed("expected a memory limit of {} MiB, found {} MiB", kExpectedMb, found_mb);
        return passed("{} MiB for a task with {} MiB", found_mb, kExpectedMb);
    });
}

Verdict check_cpu_shares(Bench& bench) {
    // Runtimes convert shares to a cgroup v2 weight by different formulas. The default weight is 100.
    constexpr int64_t kShares = 700, kWeightMin = 20, kWeightMax = 90;
    if (!bench.has_controller("cpu")) return skipped("the cpu cgroup controller is not available");
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    sample.task.resources.cpu_mhz = sample.task.resources.linux_resources.cpu_shares = kShares;
    return judge_host_processes(bench, sample, &ProbeRun::start, [&](const HostProcess& process) {
        const std::string_view file = is_cgroup_v2() ? "cpu.weight" : "cpu.shares";
        for (const auto& [dir, value] : process.cpu_weights)
            if (is_cgroup_v2() ? value >= kWeightMin && value <= kWeightMax : value == kShares)
                return passed("{} is {}", file, value);
        return limit_missing(sample, fmt::format("the CPU shares to {}", file));
    });
}

Verdict check_reserved_cores(Bench& bench) {
    if (!bench.has_controller("cpuset")) return skipped("the cpuset cgroup controller is not available");
    DROVER_TRY(const HostProcess self, HostProcess::read(::getpid()));
    if (self.cpus.size() < 2) return skipped("needs two CPUs");
    const std::set<int> reserved = {*self.cpus.begin()};
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    sample.task.resources.linux_resources.cpuset_cpus = std::to_string(*reserved.begin());
    return judge_host_processes(
        bench, sample, &ProbeRun::start_unless_rejected, [&](const HostProcess& process) {
            return process.cpus == reserved ? Verdict() : limit_missing(sample, "cpuset_cpus");
        });
}

CgroupDirs all_cgroups() {
    std::vector<std::string> pending;
    if (is_cgroup_v2()) pending.push_back(cgroup::mounted().root2);
    for (const auto& [controller, root] : cgroup::mounted().hierarchies) pending.push_back(root);
    CgroupDirs found;
    while (!pending.empty()) {
        const std::string path = std::move(pending.back());
        pending.pop_back();
        DIR* dir = found.insert(path).second ? ::opendir(path.c_str()) : nullptr;
        if (!dir) continue;
        while (const dirent* entry = ::readdir(dir))
            if (const std::string_view name = entry->d_name;
                entry->d_type == DT_DIR && name != "." && name != "..")
                pending.push_back(join_path(path, name));
        ::closedir(dir);
    }
    return found;
}

// Runs and destroys a task, and adds the cgroups that it leaves to `left`. Other programs create cgroups too,
// so a new one counts only if a process of the task or the plugin was in it, if it is named after the task,
// or if it is below the plugin's cgroup parent.
Verdict run_and_collect_cgroups(Bench& bench, bool stop_first, CgroupDirs& left) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    const std::string& id = sample.task.id;
    const CgroupDirs before = all_cgroups();
    ProbeRun run(bench, sample);
    // Trying the probe would take one more task, whose cgroups nobody removed.
    if (Verdict started = run.start_unchanged(); started.outcome != Outcome::Pass) return started;
    std::set<pid_t> processes = bench.processes();
    for (const pid_t pid : sample.processes()) processes.insert(pid);
    CgroupDirs used;
    for (const pid_t pid : processes)
        for (const std::string& dir : cgroups_of(pid, "")) used.insert(dir);

    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    if (stop_first) DROVER_CHECK(plugin->stop_task(id, 100 * kMillisecond, "").context("StopTask"));
    DROVER_CHECK(bench.forget(id));

    const std::string names[] = {bench.cgroup_parent(), short_id(sample.task.alloc_id),
                                 id.substr(id.rfind('/') + 1)};
    for (const std::string& dir : all_cgroups()) {
        const bool named = std::ranges::any_of(
            names, [&](const std::string& name) { return dir.find(name) != std::string::npos; });
        if (!before.contains(dir) && (named || used.contains(dir))) left.insert(dir);
    }
    return {};
}

Verdict check_leaked_cgroups(Bench& bench) {
    if (bench.cgroup_parent().empty()) return skipped("this process cannot create cgroups");
    // The first task may create parents that all tasks share.
    CgroupDirs of_first_task, leaked;
    Verdict verdict = run_and_collect_cgroups(bench, false, of_first_task);
    for (const bool stop_first : {false, true})
        if (verdict.outcome == Outcome::Pass) verdict = run_and_collect_cgroups(bench, stop_first, leaked);
    const auto all_removed = [&] {
        std::erase_if(leaked, [](const std::string& dir) { return !path_exists(dir); });
        return leaked.empty();
    };
    if (eventually(all_removed)) return verdict;
    verdict =
        failed("expected DestroyTask to remove the task's cgroups, found {} left by two tasks, such as {}",
               leaked.size(), *leaked.begin());
    leaked.merge(of_first_task);
    for (auto dir = leaked.rbegin(); dir != leaked.rend(); ++dir) ::rmdir(dir->c_str());  // children first
    return verdict;
}

}  // namespace

const std::vector<Check>& cgroup_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/memory-limit", "The task's cgroup limits its memory", Driver, Tasks, check_memory_limit<0>},
        {"runtime/memory-max", "memory_max raises the hard limit", Driver, Tasks, check_memory_limit<600>},
        {"runtime/cpu-shares", "The task's cgroup has its CPU shares", Driver, Tasks, check_cpu_shares},
        {"runtime/cores", "The task runs only on its reserved cores", Driver, Tasks, check_reserved_cores},
        {"leaks/cgroups", "A destroyed task leaves no cgroup", Driver, Tasks, check_leaked_cgroups},
    };
    return table;
}

}  // namespace drover::sdk::testing
