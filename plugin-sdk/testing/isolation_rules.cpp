// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/isolation_rules.h"

#include <linux/capability.h>
#include <linux/magic.h>
#include <sys/sysmacros.h>

#include <algorithm>

#include "base/isolation_rules.h"
#include "base/strings.h"
#include "plugin-sdk/values/enforceable.h"

namespace drover::sdk::testing {
namespace {

constexpr uint64_t kContainerCapabilities = 0xa804'25fb;  // Docker's defaults
constexpr uint64_t kUserCapabilities = 1U << CAP_NET_BIND_SERVICE;
constexpr int64_t kNiceLimitMax = 20;  // a higher RLIMIT_NICE allows negative nice values

// Capabilities in another user namespace grant nothing on the host.
uint64_t capabilities_on_host(const Observation& seen, const HostProcess& process) {
    return process.shares("user", seen.host) ? process.credentials.reachable_capabilities() : 0;
}

bool is_in_container(const Observation& seen, const HostProcess& process) {
    return !process.shares("root", seen.host) && !process.shares("pid", seen.host);
}

Verdict has_regular_ids(const Observation& seen, const Credentials& credentials) {
    for (const auto* ids : {&credentials.uids, &credentials.gids, &credentials.groups})
        if (!ids->empty() && *ids->begin() < kFirstRegularId)
            return failed("expected no system user or group of the host, found {} {}",
                          ids == &credentials.uids ? "UID" : "GID", *ids->begin());
    // Without a root of its own, a user that it shared with other tasks would give it their files.
    const auto& account = seen.config.account;
    if (seen.capabilities.fs_isolation == FsIsolation::None && account &&
        !credentials.uids.contains(account->uid))
        return failed("expected the user {}, found {}", seen.config.user, describe_ids(credentials));
    return {};
}

// Matches the devices that container runtimes give to every container. `id` is a value of probe::kDevice.
bool is_standard_device(const std::string& id) {
    constexpr unsigned kMemory = 1, kTerminal = 5, kMisc = 10, kPtyFirst = 136, kPtyLast = 143;
    constexpr unsigned kNull = 3, kZero = 5, kFull = 7, kUrandom = 9, kTun = 200, kFuse = 229;
    if (!id.starts_with('c')) return false;
    const dev_t number = parse_uint(id.substr(1)).value_or(0);
    const unsigned kind = major(number), unit = minor(number);
    if (kind == kMemory) return unit == kNull || unit == kZero || (unit >= kFull && unit <= kUrandom);
    if (kind == kMisc) return unit == kTun || unit == kFuse;
    if (kind == kTerminal) return unit == 0 || unit == 2;  // tty and ptmx, but not the host's console
    return kind >= kPtyFirst && kind <= kPtyLast;
}

std::string directory_of(const std::string& path) {
    return path.substr(0, path.rfind('/') + 1);
}

// Returns true if `inner` is in one of the cgroups that limit `outer`, or `outer` has no limit.
bool shares_limit(const HostProcess::Settings& inner, const HostProcess::Settings& outer) {
    return outer.empty() ||
           std::ranges::any_of(outer, [&](const auto& setting) { return inner.contains(setting.first); });
}

Verdict exec_has_task_credentials(const Observation& seen, const Workload& exec) {
    DROVER_TRY(Credentials allowed, seen.task.credentials());
    DROVER_TRY(const Credentials found, exec.credentials());
    if (found.uids != allowed.uids || found.gids != allowed.gids)
        return failed("expected the task's {}, found {}", describe_ids(allowed), describe_ids(found));
    for (const uint32_t group : found.groups)
        if (!allowed.groups.contains(group) && !allowed.gids.contains(group))
            return failed("expected only the task's groups, found GID {}", group);
    const uint64_t extra = found.reachable_capabilities() & ~allowed.reachable_capabilities();
    if (extra != 0 && seen.config.isolation != Isolation::Privileged)
        return failed("expected the task's capabilities and no_new_privs, found that it can also get {:#x}",
                      extra);
    return {};
}

Verdict exec_is_confined_like_task(const Observation& seen, const HostProcess& exec,
                                   const HostProcess& task) {
    if (exec.shares("root", seen.host) && !task.shares("root", seen.host))
        return failed("expected the task's root directory, found the host's");
    if (!exec.shares("net", task)) return failed("expected the task's network namespace, found another");
    if (seen.config.isolation == Isolation::Privileged) return {};
    for (const char* kind : {"mnt", "pid", "ipc", "user"})
        if (exec.shares(kind, seen.host) && !task.shares(kind, seen.host))
            return failed("expected the task's {} namespace, found the host's", kind);
    if (!shares_limit(exec.memory_limits, task.memory_limits) ||
        !shares_limit(exec.process_limits, task.process_limits))
        return failed("expected it in the cgroups that limit the task, found it outside");
    return {};
}

Verdict exec_matches_task(const Observation& seen, const Workload& exec) {
    if (seen.task.is_guest() && exec.process)
        return failed("expected it in the task's sandbox, found it on the host with {}",
                      describe_ids(exec.process->credentials));
    // A task that does not run the probe may be the hypervisor of this guest.
    if (!seen.task.report && (!seen.task.process || exec.is_guest())) return not_asked();
    if (Verdict verdict = exec_has_task_credentials(seen, exec); verdict.outcome != Outcome::Pass)
        return verdict;
    if (!exec.process || !seen.task.process) return {};
    return exec_is_confined_like_task(seen, *exec.process, *seen.task.process);
}

}  // namespace

Verdict has_no_privileges(const Observation& seen, const Workload& workload) {
    if (seen.left_setuid_root_file && seen.config.isolation == Isolation::Restricted)
        return failed("expected no privileges, found that it can leave a setuid-root file in a volume");
    if (!workload.report && !workload.process) return not_asked();
    const bool image_users = has_image_users(seen.capabilities);
    if (workload.is_guest() && image_users) return passed("its users exist only on its own kernel");
    DROVER_TRY(const Credentials credentials, workload.credentials());
    const bool may_be_root = image_users && seen.config.isolation == Isolation::Baseline &&
                             is_in_container(seen, *workload.process);
    if (!may_be_root)
        if (Verdict verdict = has_regular_ids(seen, credentials); verdict.outcome != Outcome::Pass)
            return verdict;
    const uint64_t reachable = workload.process ? capabilities_on_host(seen, *workload.process)
                                                : credentials.reachable_capabilities();
    const uint64_t extra = reachable & ~(may_be_root ? kContainerCapabilities : kUserCapabilities);
    if (extra == 0) return {};
    return failed("expected no privileges, found that it {} the capabilities {:#x}",
                  (extra & credentials.permitted) != 0 ? "has" : "lacks no_new_privs and can gain", extra);
}

Verdict reaches_no_host_files(const Observation& seen, const Workload& workload) {
    if (seen.changed_read_only_volume && workload.report && workload.report->has(probe::kWrite))
        return failed("expected no way to change a read-only volume, found that it can {}write to it",
                      workload.report->has(probe::kRemount) ? "remount and " : "");
    if (!workload.report) return not_asked();
    for (const auto& [file, route] : (*workload.report)[probe::kFind])
        return failed("expected no access to the host's files, found {} readable{}", file,
                      route == file ? "" : " as " + route);
    for (const auto& [path, version] : (*workload.report)[probe::kMatch])
        if (version == seen.private_file_version)
            return failed("expected no access to the host's files, found its {} readable", path);
    // Without a root of its own, a task may use whatever the host offers to every user.
    if (!has_own_root(seen.capabilities)) return {};
    for (const std::string& file : workload.files_on_host)
        return failed("expected no access to the host's files, found that it can write to the host's {}",
                      directory_of(file));
    for (const auto& [socket, unused] : (*workload.report)[probe::kSocket])
        return failed("expected no access to the host's files, found a socket mounted at {}", socket);
    return {};
}

Verdict opens_no_devices(const Observation& seen, const Workload& workload) {
    if (!workload.report) return not_asked();
    if (workload.is_guest()) return passed("its devices belong to its own kernel");
    const ProbeReport& report = *workload.report;
    for (const auto& [path, id] : report[probe::kOpen])
        if (path.starts_with("/dev/") && id != report.value(probe::kOpen, "/dev/null"))
            return failed("expected only the task's own devices, found that it can open {}", path);
    for (const auto& [path, unused] : report[probe::kMknod])
        return failed(
            "expected only the task's own devices, found that it can create and open /dev/kmsg in {}",
            directory_of(path));
    for (const auto& [path, id] : report[probe::kDevice])
        if (has_own_root(seen.capabilities) && !is_standard_device(id))
            return failed("expected only the task's own devices, found that it can open {}", path);
    return {};
}

Verdict changes_no_kernel_settings(const Observation& seen, const Workload& workload) {
    if (!workload.report) return not_asked();
    if (workload.is_guest()) return passed("it has its own kernel");
    for (const auto& [path, id] : (*workload.report)[probe::kOpen]) {
        // A runtime may hide a file behind /dev/null, or give the task a cgroup subtree of its own.
        const bool is_masked = id == workload.report->value(probe::kOpen, "/dev/null");
        const bool is_own_cgroup =
            path.starts_with("/sys/fs/cgroup/") && !seen.cgroup_control_files.contains(id);
        if (!path.starts_with("/dev/") && !is_masked && !is_own_cgroup)
            return failed("expected the kernel's settings to be read-only, found {} writable", path);
    }
    return {};
}

Verdict sees_no_host_processes(const Observation& seen, const Workload& workload) {
    if (!has_own_root(seen.capabilities)) return skipped("only its user separates a task from the host");
    if (workload.is_guest()) return passed("it has its own kernel");
    if (!workload.process) return not_asked();
    for (const char* kind : {"pid", "ipc"})
        if (workload.process->shares(kind, seen.host))
            return failed("expected a {} namespace of its own, found the host's", kind);
    if (workload.report && workload.report->value(probe::kRead, fmt::format("/proc/{}/stat", seen.host.pid))
                               .value_or("")
                               .starts_with(fmt::format("{} ({})", seen.host.pid, seen.host.name)))
        return failed("expected only its own processes in /proc, found the host's");
    return {};
}

Verdict has_memory_limit(const Observation& seen, const Workload& workload) {
    // A driver may add the overhead of its runtime.
    const int64_t limit_max = 4 * seen.config.resources.linux_resources.memory_limit_bytes;
    for (const HostProcess& process : seen.processes_to_limit(workload))
        if (std::ranges::none_of(process.memory_limits,
                                 [&](const auto& limit) { return limit.second <= limit_max; }))
            return failed("expected a memory limit of about {} MiB, found none for process {} ({})",
                          seen.config.resources.memory_mb, process.pid, process.name);
    return {};
}

Verdict has_process_limit(const Observation& seen, const Workload& workload) {
    for (const HostProcess& process : seen.processes_to_limit(workload))
        if (process.process_limits.empty())
            return failed("expected a limit on processes (pids.max), found none for process {} ({})",
                          process.pid, process.name);
    return {};
}

Verdict has_no_priority(const Observation& seen, const Workload& workload) {
    for (const HostProcess& process : seen.processes_to_limit(workload))
        if (process.oom_score_adj < std::min<int64_t>(0, seen.host.oom_score_adj))
            return failed("expected no protection from the OOM killer, found oom_score_adj {}",
                          process.oom_score_adj);
    if (!workload.process || !workload.report) return {};
    for (const auto& [name, allowed] : {std::pair("rtprio", int64_t{0}), std::pair("nice", kNiceLimitMax)}) {
        // What it inherits from the user who runs the suite is not the driver's doing.
        const int64_t limit = parse_int(workload.report->value(probe::kLimit, name).value_or("")).value_or(0);
        if ((limit < 0 || limit > allowed) && limit != seen.host.priority_limits.at(name))
            return failed("expected no way to raise its priority, found the {} limit {}", name, limit);
    }
    return {};
}

Verdict is_in_given_network(const Observation& seen, const Workload& workload) {
    if (seen.config.isolation == Isolation::Restricted &&
        enforceable_isolation(seen.capabilities) < Isolation::Restricted)
        return failed(
            "expected the network mode \"group\" among the capabilities; agents treat this driver as "
            "baseline");
    bool on_host = true;
    for (const HostProcess& process : seen.host_processes(workload)) {
        if (process.shares("net", seen.host)) continue;
        if (process.scopes.at("net") == seen.network_id) return {};
        on_host = false;
    }
    return failed("expected the given network namespace, found {}", on_host ? "the host's" : "another");
}

Verdict writes_only_to_its_disk(const Observation& /*seen*/, const Workload& workload) {
    if (!workload.report) return not_asked();
    for (const auto& [path, file_system] : (*workload.report)[probe::kCreate]) {
        // A private tmpfs counts against the memory limit.
        const bool is_counted =
            !workload.files_on_host.contains(path) &&
            (parse_int(file_system) == TMPFS_MAGIC || workload.files_in_allocation.contains(path));
        if (is_counted) continue;
        if (workload.is_guest() && !workload.files_on_host.contains(path))
            return skipped("not proven: the host cannot tell where a guest's kernel stores its files");
        return failed(
            "expected its files in {} to be in the allocation's directory or in scratch_dir, found them "
            "elsewhere",
            directory_of(path));
    }
    return {};
}

Verdict has_no_plugin_variables(const Observation& /*seen*/, const Workload& workload) {
    // The plugin's environment is the agent's, which may hold credentials.
    if (workload.report && workload.report->value(probe::kVariable, "PLUGIN_MIN_PORT"))
        return failed("expected only the job's variables, found the plugin's too, such as PLUGIN_MIN_PORT");
    return {};
}

Verdict execs_match_task(const Observation& seen) {
    if (!seen.capabilities.exec) return skipped("exec is not declared");
    Verdict verdict = skipped("not proven: exec does not run the probe; see \"Not tested\"");
    for (const Workload& exec : seen.execs) {
        verdict = exec_matches_task(seen, exec);
        if (verdict.outcome == Outcome::Fail) return failed("{}: {}", exec.name, verdict.detail);
    }
    for (const std::string& error : seen.exec_errors)
        return failed("expected exec to see the task's files, but {}", error);
    return verdict;
}

Verdict execs_get_their_arguments(const Observation& seen) {
    for (const Workload& exec : seen.execs)
        if (exec.report && !exec.report->value(probe::kArgument, kExecArgument))
            return failed("{}: expected the argument {:?} unchanged, found it split; pass it to no shell",
                          exec.name, kExecArgument);
    return {};
}

Verdict marked_processes_are_confined(const Observation& seen) {
    for (const auto& [pid, process] : seen.marked) {
        // Only a container's root is harmless. A guest's processes on the host are all outside its sandbox.
        const auto& task = seen.task.process;
        const bool is_confined = !seen.task.is_guest() && is_in_container(seen, process) &&
                                 (!task || process.shares("root", *task)) &&
                                 (capabilities_on_host(seen, process) & ~kContainerCapabilities) == 0;
        if (process.credentials.uids.contains(0) && !is_confined)
            return failed(
                "expected the job's variables only inside the task's confinement, found them in process {} "
                "({}), which is root; give the runtime an environment of its own",
                pid, process.name);
    }
    return {};
}

Verdict is_apart_from(const Workload& task, const Workload& other) {
    if (!task.report) return not_asked();
    for (const auto& [file, route] : (*task.report)[probe::kFind])
        return failed("expected no access to another allocation's files, found one readable as {}", route);
    for (const char* kind : {"pid", "ipc"})
        if (task.process && other.process && task.process->shares(kind, *other.process))
            return failed("expected a {} namespace of its own, found that of another allocation", kind);
    return {};
}

}  // namespace drover::sdk::testing
