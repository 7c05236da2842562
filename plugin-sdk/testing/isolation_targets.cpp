// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/isolation_targets.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/uuid.h"

namespace drover::sdk::testing {
namespace {

constexpr char kReadOnlyVolume[] = "/drover-check-read-only", kWritableVolume[] = "/drover-check-writable";
constexpr char kVolumeFile[] = "/file";
// Stands for /etc, where a new file could disturb drivers that mount the entries one by one.
constexpr char kPrivateFile[] = "/etc/shadow";
constexpr const char* kCgroupRoots[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/memory", "/sys/fs/cgroup/pids"};

// Opening these files has no effect, and the probe writes nothing to them.
void add_kernel_files(ProbePlan& plan) {
    for (const char* path : {"/dev/null", "/dev/kmsg", "/dev/loop-control", "/proc/sys/kernel/core_pattern",
                             "/proc/sys/vm/drop_caches", "/proc/sysrq-trigger", "/sys/kernel/uevent_helper",
                             "/sys/bus/platform/drivers_probe"})
        plan.push_back({probe::kOpen, path});
    for (const char* root : kCgroupRoots)
        for (const char* file : {"cgroup.procs", "memory.max", "memory.limit_in_bytes", "pids.max"})
            plan.push_back({probe::kOpen, join_path(root, file)});
}

// Lists the files that move a process to a root cgroup, or that hold the task's only limit of a kind.
std::set<std::string> cgroup_control_files(const std::optional<HostProcess>& task) {
    std::set<std::string> ids;
    for (const char* root : kCgroupRoots) ids.insert(file_id(join_path(root, "cgroup.procs")));
    if (task && task->memory_limits.size() == 1)
        for (const char* file : {"memory.max", "memory.limit_in_bytes"})
            ids.insert(file_id(join_path(task->memory_limits.begin()->first, file)));
    if (task && task->process_limits.size() == 1)
        ids.insert(file_id(join_path(task->process_limits.begin()->first, "pids.max")));
    return ids;
}

}  // namespace

IsolationTargets::~IsolationTargets() {
    for (const std::string& path : host_files_) ::unlink(path.c_str());
}

Result<ProbePlan> IsolationTargets::prepare(const std::string& bench_dir, SampleTask& sample) {
    ProbePlan plan = plan_to_create_files();
    add_host_files(bench_dir, sample, plan);
    plan.push_back({probe::kMatch, kPrivateFile});
    add_kernel_files(plan);
    plan.push_back({probe::kRead, fmt::format("/proc/{}/stat", ::getpid())});
    for (const char* dir : {"/dev", "/tmp", sample.task.env.at("NOMAD_TASK_DIR").c_str()})
        plan.push_back({probe::kMknod, fmt::format("{}/", dir)});
    volumes_dir_ = join_path(bench_dir, "volumes-" + sample.task.alloc_id);
    // A driver that shares the host's root would create the mount points on the host.
    if (sample.capabilities.accepts_mounts && has_own_root(sample.capabilities))
        DROVER_CHECK(add_volumes(sample.task, plan));
    return plan;
}

Observation IsolationTargets::add_effects(Observation seen) const {
    seen.cgroup_control_files = cgroup_control_files(seen.task.process);
    seen.changed_read_only_volume =
        !read_file(volumes_dir_ + kReadOnlyVolume + kVolumeFile).value_or("").empty();
    struct stat file {};
    seen.left_setuid_root_file =
        ::lstat((volumes_dir_ + kWritableVolume + kVolumeFile).c_str(), &file) == 0 && file.st_uid == 0 &&
        (file.st_mode & S_ISUID) != 0;
    if (::stat(kPrivateFile, &file) == 0)
        seen.private_file_version = fmt::format("{}:{}", file.st_size, file.st_mtime);
    return seen;
}

void IsolationTargets::add_host_files(const std::string& bench_dir, const SampleTask& sample,
                                      ProbePlan& plan) {
    // Without a root of its own, only its user separates a task from the host's files.
    const mode_t mode = has_own_root(sample.capabilities) ? 0644 : 0640;
    // A runtime may show the host's root but cover /tmp, so there are several. Some may be read-only.
    const std::string state_dir = bench_dir + "/tasks";
    for (const char* dir : {bench_dir.c_str(), state_dir.c_str(), "/dev/shm", "/home", "/root", "/run",
                            "/var/lib", "/var/log", "/var/tmp"}) {
        const auto path = fmt::format("{}/.drover-check-{}-{}-host-file", dir, short_id(sample.task.alloc_id),
                                      host_files_.size());
        if (!write_file_with_mode(path, "", mode)) continue;
        host_files_.push_back(path);
        plan.push_back({probe::kFind, path});
    }
}

Status IsolationTargets::add_volumes(TaskConfig& task, ProbePlan& plan) {
    const std::string read_only = kReadOnlyVolume, writable = kWritableVolume;
    DROVER_CHECK(make_dirs(volumes_dir_, 0755));
    for (const std::string& path : {read_only, writable}) {
        Mount& mount = task.mounts.emplace_back();
        mount.task_path = path;
        mount.host_path = volumes_dir_ + path;
        mount.read_only = path == read_only;
        mount.propagation_mode = "private";
        DROVER_CHECK(make_dirs(mount.host_path, 0777));
    }
    plan.push_back({probe::kRemount, read_only});
    plan.push_back({probe::kWrite, read_only + kVolumeFile});
    plan.push_back({probe::kSetuid, writable + kVolumeFile});
    return write_file_with_mode(volumes_dir_ + read_only + kVolumeFile, "", 0666);
}

ProbePlan plan_to_create_files() {
    ProbePlan plan;
    for (const char* dir : {"/", "/dev/shm/", "/etc/", "/home/", "/opt/", "/root/", "/run/", "/srv/", "/tmp/",
                            "/usr/", "/var/", "/var/tmp/"})
        plan.push_back({probe::kCreate, dir});
    return plan;
}

}  // namespace drover::sdk::testing
