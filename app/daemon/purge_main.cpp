// SPDX-License-Identifier: Apache-2.0
// drover-purge: removes the tasks, mounts, networks and cgroups of the packaged agent, which must be stopped.
// It needs few libraries, because the package's dependencies may be gone by the time of a purge.
#include <mntent.h>
#include <sys/mount.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <thread>

#include "base/clock.h"
#include "cgroup/cgroup.h"
#include "daemon/unit_record.h"
#include "net/bridge.h"

namespace drover::daemon {
namespace {

constexpr int64_t kGraceNs = 10 * kSecond;

std::vector<cgroup::Cgroup> parent_cgroups() {
    auto paths = read_unit_record(kCgroupsRecord);
    paths.insert(cgroup::kDefaultParent);
    std::vector<cgroup::Cgroup> groups;
    for (const auto& path : paths)
        if (auto group = cgroup::Cgroup::open(path); group && group->exists())
            groups.push_back(std::move(*group));
    return groups;
}

// A configured parent may also hold the cgroups of other programs.
std::vector<cgroup::Cgroup> own_cgroups() {
    const std::set<std::string> fixed{"logd", "plugins", "relays", "reserve.slice", "share.slice", "shims"};
    std::vector<cgroup::Cgroup> groups;
    for (const auto& parent : parent_cgroups()) {
        for (const auto& name : list_dir(parent.dir("freezer")).value_or(std::vector<std::string>())) {
            const bool is_task = name.find("%2F") != std::string::npos;  // its ID has slashes
            if (!is_task && !fixed.contains(name)) continue;
            if (auto group = cgroup::Cgroup::open(join_path(parent.path(), name)))
                groups.push_back(std::move(*group));
        }
    }
    return groups;
}

std::vector<pid_t> all_processes() {
    std::vector<pid_t> all;
    for (const auto& group : own_cgroups())
        if (const auto pids = group.procs()) all.insert(all.end(), pids->begin(), pids->end());
    return all;
}

Status remove_processes() {
    // Plugins go first, or they would restart the shims. Shims and logd exit after their tasks.
    for (auto& group : own_cgroups())
        if (group.path().ends_with("/plugins")) DROVER_CHECK(group.kill_tree(kGraceNs));
    for (const pid_t pid : all_processes()) ::kill(pid, SIGTERM);
    for (const int64_t deadline = mono_now() + kGraceNs; !all_processes().empty() && mono_now() < deadline;)
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
    for (auto& group : own_cgroups()) {
        DROVER_CHECK(group.kill_tree(kGraceNs));
        DROVER_CHECK(group.remove(kGraceNs));
    }
    for (auto& parent : parent_cgroups())
        if (parent.procs().value_or(std::vector{0}).empty()) DROVER_CHECK(parent.remove(kGraceNs));
    return {};
}

Status remove_mounts() {
    auto directories = read_unit_record(kDirectoriesRecord);
    directories.insert("/var/lib/drover");
    FILE* table = ::setmntent("/proc/self/mounts", "re");
    if (table == nullptr) return Error::from_errno("open /proc/self/mounts");
    std::vector<std::string> mounts;
    while (const mntent* entry = ::getmntent(table)) {
        const std::string path = entry->mnt_dir;
        if (std::ranges::any_of(directories, [&](const auto& dir) { return path.starts_with(dir + "/"); }))
            mounts.push_back(path);
    }
    ::endmntent(table);
    std::ranges::sort(mounts, std::greater());
    Status status;
    for (const auto& path : mounts)
        if (::umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) != 0 && errno != EINVAL && errno != ENOENT)
            status = Error::from_errno("unmount " + path);
    return status;
}

int remove_all() {
    int exit_code = 0;
    for (const auto step : {remove_processes, remove_mounts, net::remove_dead_networks}) {
        const Status done = step();
        if (done) continue;
        std::fprintf(stderr, "drover: %s; a reboot removes what is left.\n", done.error().message().c_str());
        exit_code = 1;
    }
    return exit_code;
}

}  // namespace
}  // namespace drover::daemon

int main(int argc, char** argv) {
    const std::string_view command = argc == 2 ? argv[1] : "";
    if (command == "has-processes") return drover::daemon::all_processes().empty() ? 1 : 0;
    if (command == "remove-all") return drover::daemon::remove_all();
    std::fputs("drover-purge is an internal program of drover's package; run `apt purge drover`.\n", stderr);
    return 2;
}
