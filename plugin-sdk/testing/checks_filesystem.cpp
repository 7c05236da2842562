// SPDX-License-Identifier: Apache-2.0
// Checks a task's view of the file system: its root, its directories, mounts and device nodes.
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/files.h"
#include "base/sys/proc.h"
#include "plugin-sdk/testing/exit_status.h"
#include "plugin-sdk/testing/probe.h"

namespace drover::sdk::testing {
namespace {

// Creates an empty file in `dir`, and returns its unique name with a leading slash.
Result<std::string> create_marker(const Probe& probe, const std::string& dir) {
    const std::string name = "/" + probe.task.alloc_id;
    DROVER_CHECK(make_dirs(dir, 0755));
    DROVER_CHECK(write_file(dir + name, "", 0644));
    return name;
}

// Writes a file through the task's mounts and reads it on the host, which tells a mount from a copy.
Status write_through(const ProcessView& process, const std::string& task_path, const std::string& host_path) {
    DROVER_TRY(const UniqueFd file, process.open(task_path, O_WRONLY | O_NONBLOCK));
    DROVER_CHECK(write_all(file.get(), "written"));
    DROVER_TRY(const std::string text, read_file(host_path));
    if (text != "written")
        return make_error(Code::Internal, "a write to {} did not reach the host", task_path);
    return {};
}

Verdict check_own_root(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (!probe.has_own_root()) return skipped("fs_isolation is neither chroot nor image");
    return probe.expect([&](const ProcessView& process) -> Verdict {
        const bool shared =
            same_inode(process.path("root") + bench.dir() + "/plugin", bench.dir() + "/plugin");
        DROVER_CHECK(process.open("/", O_PATH));  // A process that has exited sees nothing either.
        if (shared) return failed("fs_isolation is declared, but the task sees the host's {}", bench.dir());
        return {};
    });
}

Verdict check_task_directories(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    StringMap host_dirs = {{"NOMAD_TASK_DIR", probe.task.task_dir() + "/local"},
                           {"NOMAD_SECRETS_DIR", probe.task.task_dir() + "/secrets"}};
    // The agent, not the driver, mounts the shared directory into a chroot.
    if (probe.capabilities.fs_isolation != FsIsolation::Chroot)
        host_dirs["NOMAD_ALLOC_DIR"] = probe.task.shared_alloc_dir();
    std::string marker;
    for (const auto& [variable, dir] : host_dirs) {
        DROVER_TRY(marker, create_marker(probe, dir));
    }
    return probe.expect([&](const ProcessView& process) -> Verdict {
        for (const auto& [variable, dir] : host_dirs)
            DROVER_CHECK(write_through(process, probe.task.env[variable] + marker, dir + marker)
                             .context("expected the task's directory at " + variable));
        return {};
    });
}

template <bool ReadOnly>
Verdict check_mount(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (!probe.capabilities.accepts_mounts) return skipped("mounts are not declared");
    Mount& mount = probe.task.mounts.emplace_back();
    mount.host_path = bench.dir() + "/volume";
    // A driver that shares the host's root would create the mount point on the host.
    mount.task_path = (probe.has_own_root() ? "" : bench.dir()) + "/drover-check-volume";
    mount.read_only = ReadOnly;
    mount.propagation_mode = "private";
    DROVER_TRY(const std::string marker, create_marker(probe, mount.host_path));
    return probe.expect([&](const ProcessView& process) -> Verdict {
        const Status written = write_through(process, mount.task_path + marker, mount.host_path + marker);
        if (!process.read(mount.task_path + marker))
            return failed(
                "found no volume at {}: apply the task's mounts, or declare that the driver accepts none",
                mount.task_path);
        if (ReadOnly && written)
            return failed("expected {} to be read-only, found it writable", mount.task_path);
        if (!ReadOnly && !written) return failed("expected a writable volume: {}", written.error().message());
        return {};
    });
}

// Calls access(2) from inside the process's cgroup, because cgroup v2 has no readable list of devices.
Verdict cgroup_allows_device(const ProcessView& process, const std::string& node) {
    constexpr int kDenied = 1, kCannotJoin = 2;
    DROVER_TRY(const auto groups, process.cgroups("devices"));
    if (groups.empty()) return {};
    const std::string procs = groups.front() + "/cgroup.procs";
    const pid_t child = ::_Fork();  // skips gRPC's fork handlers
    if (child < 0) return Error::from_errno("fork");
    if (child == 0) {
        if (!sys::write_small_at(AT_FDCWD, procs.c_str(), "0")) ::_exit(kCannotJoin);
        ::_exit(::access(node.c_str(), R_OK | W_OK) == 0 ? 0 : kDenied);
    }
    const int status = reap(child);
    if (status == kDenied)
        return failed("the device node exists, but the cgroup {} denies access to it", groups.front());
    if (status != 0)
        return skipped("the device node exists, but joining {} to test access failed", groups.front());
    return {};
}

Verdict check_device_node(Bench& bench) {
    DROVER_TRY(Probe probe, Probe::create(bench));
    if (!probe.has_own_root()) return skipped("tasks share the host's /dev");
    // Major 60 is reserved for experiments, so no runtime allows it by default. The node is never opened.
    const dev_t number = makedev(60, 7);
    const DeviceNode node{
        .task_path = "/dev/drover-check", .host_path = bench.dir() + "/device", .cgroup_permissions = "rw"};
    if (::mknod(node.host_path.c_str(), S_IFCHR | 0600, number) != 0)
        return skipped("{}", Error::from_errno("cannot create a device node").message());
    probe.task.devices = {node};
    return probe.expect_unless_rejected([&](const ProcessView& process) -> Verdict {
        DROVER_TRY(const UniqueFd file,
                   process.open(node.task_path, O_PATH).context("expected a device node"));
        struct stat found {};
        if (::fstat(file.get(), &found) != 0 || !S_ISCHR(found.st_mode) || found.st_rdev != number)
            return failed("{}: expected the device {}, found another file", node.task_path, node.host_path);
        return cgroup_allows_device(process, node.host_path);
    });
}

}  // namespace

const std::vector<Check>& filesystem_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/fs-isolation", "An isolated task does not see the host's files", Driver, Tasks,
         check_own_root},
        {"runtime/directories", "The task has its alloc, local and secrets directories", Driver, Tasks,
         check_task_directories},
        {"runtime/mount-writable", "Writes to a volume reach the host", Driver, Tasks, check_mount<false>},
        {"runtime/mount-read-only", "A read-only volume cannot be changed", Driver, Tasks, check_mount<true>},
        {"runtime/devices", "The task has its device nodes and may use them", Driver, Tasks,
         check_device_node},
    };
    return table;
}

}  // namespace drover::sdk::testing
