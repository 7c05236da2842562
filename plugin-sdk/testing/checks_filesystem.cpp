// SPDX-License-Identifier: Apache-2.0
// Checks a task's view of the file system: its root, its directories, mounts and device nodes.
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/files.h"
#include "plugin-sdk/testing/probe_run.h"

namespace drover::sdk::testing {
namespace {

// Creates an empty file in `dir` that any user can change, and returns its unique name with a leading slash.
Result<std::string> create_marker(const SampleTask& sample, const std::string& dir) {
    const std::string name = "/" + sample.task.alloc_id;
    DROVER_CHECK(make_dirs(dir, 0755));
    DROVER_CHECK(write_file_with_mode(dir + name, "", 0666));
    return name;
}

// Returns true if the probe's write has reached a marker on the host, which tells a mount from a copy.
bool was_written(const std::string& marker) {
    return eventually([&] { return read_file(marker).value_or("") == probe::kWrittenText; }, kHoldNs);
}

Verdict check_own_root(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!has_own_root(sample.capabilities)) return skipped("fs_isolation is neither chroot nor image");
    const std::string dir = bench.dir() + "/host";
    DROVER_TRY(const std::string marker, create_marker(sample, dir));
    return judge_report(bench, sample, {{probe::kRead, dir + marker}}, [&](const ProbeReport& report) {
        if (!report.has(probe::kRead)) return Verdict();
        return failed("fs_isolation is declared, but the task sees the host's {}", bench.dir());
    });
}

Verdict check_task_directories(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    StringMap host_dirs = {{"NOMAD_TASK_DIR", sample.task.task_dir() + "/local"},
                           {"NOMAD_SECRETS_DIR", sample.task.task_dir() + "/secrets"}};
    // The agent, not the driver, mounts the shared directory into a chroot.
    if (sample.capabilities.fs_isolation != FsIsolation::Chroot)
        host_dirs["NOMAD_ALLOC_DIR"] = sample.task.shared_alloc_dir();
    std::string marker;
    ProbePlan plan;
    for (const auto& [variable, dir] : host_dirs) {
        DROVER_TRY(marker, create_marker(sample, dir));
        plan.push_back({probe::kWrite, sample.task.env[variable] + marker});
    }
    const Verdict verdict = judge_report(bench, sample, plan, [&](const ProbeReport& /*report*/) {
        for (const auto& [variable, dir] : host_dirs)
            if (!was_written(dir + marker))
                return failed("expected the task's directory at {}, but a write to {} did not reach the host",
                              variable, sample.task.env[variable] + marker);
        return Verdict();
    });
    // The probe is in the local directory, so a task of this machine that does not find it lacks that.
    const auto& support = bench.findings().probe;
    if (support && support->is_observable && support->probe_not_found)
        return failed("expected the task's directory at NOMAD_TASK_DIR, but {}", support->no_probe_reason);
    return verdict;
}

template <bool ReadOnly>
Verdict check_mount(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.capabilities.accepts_mounts) return skipped("mounts are not declared");
    Mount& mount = sample.task.mounts.emplace_back();
    mount.host_path = bench.dir() + "/volume";
    // A driver that shares the host's root would create the mount point on the host.
    mount.task_path = (has_own_root(sample.capabilities) ? "" : bench.dir()) + "/drover-check-volume";
    mount.read_only = ReadOnly;
    mount.propagation_mode = "private";
    DROVER_TRY(const std::string marker, create_marker(sample, mount.host_path));
    const ProbePlan plan = {{probe::kRead, mount.task_path + marker},
                            {probe::kWrite, mount.task_path + marker}};
    return judge_report(bench, sample, plan, [&](const ProbeReport& report) {
        if (!report.has(probe::kRead))
            return failed(
                "found no volume at {}: apply the task's mounts, or declare that the driver accepts none",
                mount.task_path);
        const bool is_writable = report.has(probe::kWrite) && was_written(mount.host_path + marker);
        if (ReadOnly && is_writable)
            return failed("expected {} to be read-only, found it writable", mount.task_path);
        if (!ReadOnly && !is_writable)
            return failed("expected a writable volume, but a write to {} did not reach the host",
                          mount.task_path + marker);
        return Verdict();
    });
}

Verdict check_device_node(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!has_own_root(sample.capabilities)) return skipped("tasks share the host's /dev");
    // Major 60 is reserved for experiments, so no runtime allows it by default. The node is never opened.
    const dev_t number = makedev(60, 7);
    const DeviceNode node{
        .task_path = "/dev/drover-check", .host_path = bench.dir() + "/device", .cgroup_permissions = "rw"};
    if (::mknod(node.host_path.c_str(), S_IFCHR, number) != 0 || ::chmod(node.host_path.c_str(), 0666) != 0)
        return skipped("{}", Error::from_errno("cannot create a device node").message());
    sample.task.devices = {node};
    ProbeRun run(bench, sample, {{probe::kNode, node.task_path}, {probe::kDenied, node.task_path}});
    if (Verdict started = run.start_unless_rejected(); started.outcome != Outcome::Pass) return started;
    const Workload& task = run.seen().task;
    if (!task.report) return not_asked();
    const auto found = task.report->value(probe::kNode, node.task_path);
    if (!found) return failed("expected a device node at {}, found none", node.task_path);
    // A guest's kernel numbers its devices itself.
    if (!task.is_guest() && found != std::to_string(number))
        return failed("{}: expected the device {}, found another", node.task_path, node.host_path);
    if (task.report->has(probe::kDenied))
        return failed("the device node exists, but the task's cgroup denies access to it");
    return {};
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
