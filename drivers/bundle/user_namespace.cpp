// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/user_namespace.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

#include <sys/sysmacros.h>
#include <csignal>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/device_access.h"
#include "drivers/common/run_dir.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers::oci {
namespace {

Result<UniqueFd> open_mapped_namespace(pid_t pid, const IdMap& ids) {
    for (const auto& [file, own] : {std::pair("uid_map", ids.own_uids), {"gid_map", ids.own_gids}}) {
        std::string lines;
        for (const auto& range : ids.ranges(own))
            lines += fmt::format("{} {} {}\n", range.inside, range.outside, range.count);
        DROVER_CHECK(write_file(fmt::format("/proc/{}/{}", pid, file), lines));
    }
    UniqueFd fd(::open(fmt::format("/proc/{}/ns/user", pid).c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno("open a user namespace");
    return fd;
}

// Only a new process can have a new user namespace. The descriptor keeps it alive afterwards.
Result<UniqueFd> make_user_namespace(const IdMap& ids) {
    const pid_t parent = ::getpid();
    const auto pid =
        static_cast<pid_t>(::syscall(SYS_clone, CLONE_NEWUSER | SIGCHLD, nullptr, nullptr, nullptr, 0));
    if (pid < 0) return Error::from_errno("create a user namespace");
    if (pid == 0) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        while (::getppid() == parent) ::pause();
        ::_exit(0);
    }
    auto fd = open_mapped_namespace(pid, ids);
    ::kill(pid, SIGKILL);
    while (::waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
    }
    return fd;
}

// A user namespace cannot create device nodes, and /run usually has the option nodev.
Status add_device_mounts(const Directory& run_dir, Bundle& bundle) {
    if (std::ranges::none_of(bundle.devices, &Device::is_mounted)) return {};
    DROVER_CHECK(run_dir.ensure_dir("dev", {.mode = 0700}));
    const auto dir = join_path(run_dir.path(), "dev");
    if (::mount("tmpfs", dir.c_str(), "tmpfs", 0, "size=4k,mode=711") != 0)
        return Error::from_errno("mount " + dir);
    for (const Device& device : bundle.devices) {
        if (!device.is_mounted) continue;
        const auto node = join_path(dir, std::to_string(bundle.mounts.size()));
        DROVER_CHECK(make_open_node(
            node, device.type == 'b' ? S_IFBLK : S_IFCHR,
            makedev(static_cast<unsigned>(device.major), static_cast<unsigned>(device.minor))));
        bundle.mounts.push_back({node, device.path, {}});
    }
    return {};
}

}  // namespace

std::string userns_run_dir(const std::string& dir) {
    return run_dir_path("drover-root", dir);
}

void unmount_exposed_root(const std::string& dir) {
    for (const char* name : {"/root", "/dev"})  // fails if nothing is mounted
        ::umount2((userns_run_dir(dir) + name).c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
}

Status remove_userns_run_dir(const std::string& dir) {
    unmount_exposed_root(dir);
    return remove_run_dir(userns_run_dir(dir));
}

Status expose_root(const std::string& dir, const IdMap& ids, Bundle& bundle) {
    const std::string exposed = userns_run_dir(dir), root = exposed + "/root";
    unmount_exposed_root(dir);
    DROVER_CHECK(make_run_dir(exposed, 0700, dir));
    DROVER_TRY(const auto opened, Directory::open(exposed));
    DROVER_CHECK(opened.ensure_dir("root", {.mode = 0700}));
    if (::mount(bundle.root.c_str(), root.c_str(), nullptr, MS_BIND, nullptr) != 0)
        return Error::from_errno("mount the task's root at " + root);
    bundle.root = root;
    DROVER_CHECK(add_device_mounts(opened, bundle));
    // Through the group, so that it cannot replace the mount point.
    return opened.self().set_permissions({0710, Owner{0, ids.first}});
}

bool IdMapper::is_supported() {
    utsname system{};
    if (::uname(&system) != 0) return false;
    const auto parts = split(system.release, '.');
    const auto limit = read_file("/proc/sys/user/max_user_namespaces").value_or("0");
    return parts.size() > 1 && trim(limit) != "0" &&
           std::pair(parse_int(parts[0]).value_or(0), parse_int(parts[1]).value_or(0)) >=
               std::pair<int64_t, int64_t>(5, 19);
}

Result<IdMapper> IdMapper::create(const IdMap& ids, const std::string& mounts_dir) {
    DROVER_CHECK(sdk::mount_memory_dir(mounts_dir));
    DROVER_TRY(auto mounts, Directory::open(mounts_dir));
    DROVER_TRY(auto user_namespace, make_user_namespace(ids));
    return IdMapper(std::move(user_namespace), std::move(mounts));
}

Result<std::string> IdMapper::map(const std::string& source, bool read_only) {
    const UniqueFd tree(static_cast<int>(::syscall(SYS_open_tree, AT_FDCWD, source.c_str(),
                                                   OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE)));
    struct stat info {};
    if (!tree || ::fstat(tree.get(), &info) != 0) return Error::from_errno("open " + source);
    mount_attr attributes{};
    const auto apply = [&](unsigned flags) {
        return ::syscall(SYS_mount_setattr, tree.get(), "", AT_EMPTY_PATH | flags, &attributes,
                         sizeof attributes) == 0;
    };
    attributes.attr_set = read_only ? MOUNT_ATTR_RDONLY : 0;
    attributes.propagation = MS_PRIVATE;  // or unmounting the copy would unmount the original's submounts
    if (!apply(AT_RECURSIVE)) return Error::from_errno("copy the mount of " + source);
    attributes.attr_set = MOUNT_ATTR_IDMAP;
    attributes.userns_fd = static_cast<uint64_t>(namespace_.get());
    // If a submount does not support it, only the top mount is mapped.
    if (!apply(AT_RECURSIVE) && !apply(0)) {
        if (errno != EINVAL) return Error::from_errno("map the IDs of " + source);
        return make_error(Code::Unimplemented, "the file system of {} does not support ID-mapped mounts",
                          source);
    }
    const std::string name = std::to_string(count_++), path = join_path(mounts_.path(), name);
    if (S_ISDIR(info.st_mode))
        DROVER_CHECK(mounts_.ensure_dir(name, {0700}));
    else
        DROVER_CHECK(mounts_.create(name, {}));
    if (::syscall(SYS_move_mount, tree.get(), "", AT_FDCWD, path.c_str(), MOVE_MOUNT_F_EMPTY_PATH) != 0)
        return Error::from_errno("mount " + path);
    return path;
}

}  // namespace drover::drivers::oci
