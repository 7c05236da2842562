// SPDX-License-Identifier: Apache-2.0
// Starts tasks at each isolation level that a driver declares, and checks that level's rules.
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <filesystem>

#include "base/files.h"
#include "base/isolation_rules.h"
#include "cgroup/cgroup.h"
#include "plugin-sdk/testing/probe.h"
#include "plugin-sdk/testing/task_identity.h"
#include "plugin-sdk/values/enforceable.h"

namespace drover::sdk::testing {
namespace {

constexpr uint32_t kDynamicCheckUser = 89'998;
constexpr uint64_t kContainerCapabilities = 0xa804'25fb;  // Docker's defaults

using IsolationRule = Verdict (*)(const Bench&, const Probe&, const TaskIdentity&);

// Sets the task up as an agent does for the level.
Verdict check_at_level(Bench& bench, Isolation level, const std::string& user, IsolationRule rule) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    probe.task.isolation = level;
    probe.task.user = user;
    if (user.empty() &&
        (probe.capabilities.dynamic_workload_users || probe.capabilities.fs_isolation == FsIsolation::None)) {
        probe.task.user = fmt::format("nomad-{}", kDynamicCheckUser);
        probe.task.account = {kDynamicCheckUser, kDynamicCheckUser};
    }
    const auto run = [&] {
        const Verdict verdict = probe.expect([&](const ProcessView& process) -> Verdict {
            DROVER_TRY(const auto task, TaskIdentity::of(process));
            return rule(bench, probe, task);
        });
        return probe.was_rejected() && !user.empty() ? passed("the driver refuses it") : verdict;
    };
    if (level == Isolation::Baseline) return run();
    probe.task.scratch_dir = probe.task.alloc_dir + "/.scratch";
    DROVER_CHECK(make_dirs(probe.task.scratch_dir));
    return with_group_network(bench, probe, run);
}

template <IsolationRule Rule, Isolation From = Isolation::Baseline, bool AsRoot = false>
Verdict check_levels(Bench& bench) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(const Capabilities capabilities, plugin->capabilities());
    Verdict verdict = skipped("isolation level {} is not declared", isolation_name(From));
    for (const Isolation level : {Isolation::Baseline, Isolation::Restricted}) {
        if (level < From || level > capabilities.isolation) continue;
        verdict = check_at_level(bench, level, AsRoot ? "0" : "", Rule);
        if (verdict.outcome == Outcome::Fail)
            return failed("at {}: {}", isolation_name(level), verdict.detail);
        DROVER_CHECK(bench.forget_all());
    }
    return verdict;
}

Verdict has_no_privileges(const Bench& /*bench*/, const Probe& probe, const TaskIdentity& task) {
    // At baseline, a container may have its image's system users.
    const bool is_container = probe.task.isolation == Isolation::Baseline && task.has_own_root &&
                              task.has_own_pids && probe.capabilities.fs_isolation == FsIsolation::Image &&
                              !probe.capabilities.host_users;
    for (const auto* ids : {&task.uids, &task.gids, &task.groups})
        for (const uint32_t id : *ids)
            if (id < kFirstRegularId && !is_container)
                return failed("expected no system user or group of the host, found {} {}",
                              ids == &task.uids ? "UID" : "GID", id);
    const uint64_t allowed = is_container ? kContainerCapabilities : 1U << CAP_NET_BIND_SERVICE;
    if ((task.host_capabilities & ~allowed) == 0) return {};
    return failed("expected no privileges, found that it {} the capabilities {:#x}",
                  task.no_new_privileges ? "has" : "lacks no_new_privs and can gain",
                  task.host_capabilities & ~allowed);
}

// Without a root of its own, only its user separates a task from the host's files.
Verdict sees_no_host_files(const Bench& bench, const Probe& probe, const TaskIdentity& task) {
    const std::string file = bench.dir() + "/host-file";
    DROVER_CHECK(write_file(file, ""));
    ::chmod(file.c_str(), probe.has_own_root() ? 0644 : 0640);
    for (const auto& path : {file, fmt::format("/proc/{}/root{}", ::getpid(), file)}) {
        DROVER_TRY(const bool opened, task.can_open(path, O_RDONLY));
        if (opened) return failed("expected no access to the host's files, found {} readable", path);
    }
    return {};
}

Verdict opens_no_devices(const Bench& /*bench*/, const Probe& /*probe*/, const TaskIdentity& task) {
    const bool makes_nodes = (task.host_capabilities & 1U << CAP_MKNOD) != 0;
    // Opening these has no effect.
    for (const char* device : {"/dev/kmsg", "/dev/loop-control"}) {
        DROVER_TRY(const bool opened,
                   task.can_open(device, O_WRONLY,
                                 makes_nodes ? TaskIdentity::Root::Host : TaskIdentity::Root::Task));
        if (opened) return failed("expected only the task's own devices, found that it can open {}", device);
    }
    return {};
}

Verdict has_resource_limits(const Bench& bench, const Probe& probe, const TaskIdentity& task) {
    if (!can_use_controller(bench, "memory")) return skipped("the memory cgroup controller is not available");
    const bool unified = cgroup::mounted().version == cgroup::Version::V2;
    DROVER_TRY(const auto memory,
               cgroup_settings(task.process, "memory", unified ? "memory.max" : "memory.limit_in_bytes"));
    // A driver may add the overhead of its runtime.
    if (memory.empty() || *memory.begin() > 4 * probe.task.resources.linux_resources.memory_limit_bytes)
        return failed("expected a memory limit of about {} MiB, found none", probe.task.resources.memory_mb);
    DROVER_TRY(const auto processes, cgroup_settings(task.process, "pids", "pids.max"));
    if (processes.empty() && can_use_controller(bench, "pids"))
        return failed("expected a limit on processes (pids.max), found none");
    return {};
}

Verdict is_in_given_network(const Bench& /*bench*/, const Probe& probe, const TaskIdentity& task) {
    if (enforceable_isolation(probe.capabilities) < Isolation::Restricted)
        return failed(
            "expected the network mode \"group\" among the capabilities; agents treat this driver as "
            "baseline");
    const auto& network = probe.task.network_isolation;
    if (network && same_inode(task.process.path("ns/net"), network->path)) return {};
    return failed("expected the given network namespace, found another");
}

bool tree_has_name(const std::string& dir, const std::string& name) {
    std::error_code error;
    for (std::filesystem::recursive_directory_iterator next(dir, error), end; !error && next != end;
         next.increment(error))
        if (next->path().filename() == name) return true;
    return false;
}

Verdict writes_only_to_its_disk(const Bench& /*bench*/, const Probe& probe, const TaskIdentity& task) {
    if (task.process.name().starts_with("qemu-"))
        return skipped("the task is a guest, whose files cannot be seen from here");
    const std::string name = "drover-check-" + probe.task.alloc_id;
    for (const std::string dir : {"/", "/dev/shm/", "/etc/", "/run/", "/tmp/", "/var/tmp/"}) {
        DROVER_TRY(const bool created, task.can_open(dir + name, O_WRONLY | O_CREAT));
        if (!created) continue;
        DROVER_TRY(const UniqueFd parent, task.process.open(dir, O_PATH));
        struct statfs file_system {};
        ::fstatfs(parent.get(), &file_system);
        // A private tmpfs counts against the memory limit.
        const bool is_counted = !path_exists(dir + name) && (file_system.f_type == TMPFS_MAGIC ||
                                                             tree_has_name(probe.task.alloc_dir, name));
        ::unlinkat(parent.get(), name.c_str(), 0);
        if (!is_counted)
            return failed(
                "expected its files in {} to be in the allocation's directory or in scratch_dir, found them "
                "elsewhere",
                dir);
    }
    return {};
}

}  // namespace

const std::vector<Check>& isolation_checks() {
    using enum CheckKind;
    using enum Needs;
    using enum Isolation;
    static const std::vector<Check> table = {
        {"isolation/privileges", "An isolated task has no privileges or system IDs on the host", Driver,
         Tasks, check_levels<has_no_privileges>},
        {"isolation/root-user", "An isolated task that asks for root is refused or confined", Driver, Tasks,
         check_levels<has_no_privileges, Baseline, true>},
        {"isolation/paths", "An isolated task cannot read the host's files", Driver, Tasks,
         check_levels<sees_no_host_files>},
        {"isolation/devices", "An isolated task opens only its own devices", Driver, Tasks,
         check_levels<opens_no_devices>},
        {"isolation/resources", "An isolated task has limits on memory and processes", Driver, Tasks,
         check_levels<has_resource_limits>},
        {"isolation/network", "A restricted task is in the given network namespace", Driver, Tasks,
         check_levels<is_in_given_network, Restricted>},
        {"isolation/writes", "A restricted task writes only to its allocation's disk", Driver, Tasks,
         check_levels<writes_only_to_its_disk, Restricted>},
    };
    return table;
}

}  // namespace drover::sdk::testing
