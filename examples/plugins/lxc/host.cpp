// SPDX-License-Identifier: Apache-2.0
// Checks whether this machine can run the driver's containers.
#include "host.h"

#include <linux/magic.h>
#include <sys/mount.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "drover/directory.h"

namespace lxc {
namespace {

namespace cgroup = drover::cgroup;

constexpr int64_t kVersionTimeoutNs = 30'000'000'000;

Error unusable(std::string reason) {
    return Error(Code::FailedPrecondition, std::move(reason));
}

Status check_kernel() {
    if (::geteuid() != 0) return unusable("the driver needs root; run the agent as root");
    if (::syscall(SYS_mount_setattr, -1, "", 0, nullptr, 0) != 0 && errno == ENOSYS)
        return unusable("the kernel lacks mount_setattr; use Linux 5.12 or later");
    if (!drover::UniqueFd(static_cast<int>(::syscall(SYS_fsopen, "overlay", FSOPEN_CLOEXEC))))
        return Error::from_errno("the driver needs the overlay kernel module and CAP_SYS_ADMIN");
    return {};
}

Status check_cgroups(const std::string& parent) {
    if (parent.empty()) return unusable("the agent runs without cgroups; mount /sys/fs/cgroup read-write");
    DROVER_CHECK(check_plain("cgroup_parent", parent));
    std::vector<std::string> needed = {"cpu", "memory", "pids"};
    if (cgroup::mounted().version == cgroup::Version::V1) needed.insert(needed.end(), {"devices", "freezer"});
    const std::vector<std::string> available = cgroup::mounted().controllers();
    for (const std::string& name : needed)
        if (std::ranges::count(available, name) == 0)
            return unusable("the " + name + " cgroup controller is missing; enable and mount it");
    // LXC's cgroup paths are relative to PID 1's cgroup. From any other place, they would miss the task's.
    std::ifstream cgroups("/proc/1/cgroup");
    for (std::string line; std::getline(cgroups, line);)
        if (!line.ends_with(":/") && !line.ends_with(":/init.scope"))
            return unusable("PID 1 is in the cgroup " + line + "; move it to / or /init.scope");
    return {};
}

Status check_state_dir(const std::string& dir) {
    DROVER_CHECK(check_plain("state_dir", dir));
    if (!dir.starts_with('/')) return unusable("state_dir: expected an absolute path, found " + dir);
    struct statfs info {};
    // The directory may not exist before the first task starts.
    for (std::string path = dir; ::statfs((path + "/").c_str(), &info) != 0 && !path.empty();)
        path.resize(path.rfind('/'));
    if (info.f_type == OVERLAYFS_SUPER_MAGIC || (info.f_flags & (ST_RDONLY | ST_NOEXEC)))
        return unusable(dir + " is on an overlay, read-only or noexec file system; set another state_dir");
    return {};
}

}  // namespace

Result<std::string> lxc_version() {
    sdk::ExecProgram program;
    program.command = "lxc-start";
    program.args = {"--version"};
    program.env = {kDefaultPath};
    const auto output = sdk::run_exec_captured(program, kVersionTimeoutNs);
    if (!output) return unusable(output.error().message() + "; install the lxc package");
    const std::string version = output->stdout_bytes.substr(0, output->stdout_bytes.find('\n'));
    if (std::atoi(version.c_str()) < 5)
        return unusable(fmt::format("lxc-start --version printed {:?}; install LXC 5 or later", version));
    return version;
}

Status check_host(const std::string& image_dir, const std::string& state_dir,
                  const std::string& cgroup_parent) {
    if (!image_dir.starts_with('/'))
        return unusable("set image_dir in the plugin's configuration to the absolute path of your images");
    DROVER_CHECK(check_plain("image_dir", image_dir));
    DROVER_CHECK(drover::Directory::open(image_dir + "/").context("image_dir"));
    DROVER_CHECK(check_kernel());
    DROVER_CHECK(check_cgroups(cgroup_parent));
    return check_state_dir(state_dir);
}

}  // namespace lxc
