// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/read_only_copies.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/mount_flags.h"
#include "plugin-sdk/process/memory_dir.h"

namespace drover::drivers {
namespace {

bool is_directory_at(const std::string& path) {
    struct stat info {};
    return ::stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode);
}

Status make_empty_entry(const std::string& path, bool directory) {
    return directory ? make_dirs(path, 0555) : write_file(path, "", 0444);
}

Status mount_read_only_copy(const std::string& source, const std::string& copy, unsigned long restrictions) {
    DROVER_CHECK(make_empty_entry(copy, is_directory_at(source)));
    if (::mount(source.c_str(), copy.c_str(), nullptr, MS_BIND | MS_REC, nullptr) != 0 ||
        ::mount(nullptr, copy.c_str(), nullptr, MS_BIND | MS_REMOUNT | MS_RDONLY | restrictions, nullptr) !=
            0)
        return Error::from_errno("mount a read-only copy of " + source);
    // Newer daemons make submounts read-only too. Kernels before 5.12 cannot.
    mount_attr attributes{};
    attributes.attr_set = MOUNT_ATTR_RDONLY;
    if (::syscall(SYS_mount_setattr, AT_FDCWD, copy.c_str(), AT_RECURSIVE, &attributes, sizeof attributes) !=
            0 &&
        errno != ENOSYS)
        return Error::from_errno("make the mounts below " + source + " read-only");
    return {};
}

class CopyMaker {
 public:
    CopyMaker(const std::string& dir, ReadOnlyCopies& copies) : dir_(dir), copies_(copies) {}

    // Points a read-only bind mount at a copy if it needs one. Returns true if it did.
    Result<bool> replace(DockerMount& mount, bool relabelled) {
        if (!mount.readonly || mount.type != "bind" || !mount.source.starts_with('/')) return false;
        auto found = mount_restrictions(mount.source);
        if (!found && found.error().code() == Code::NotFound) return false;  // the daemon decides
        if (found && (found->flags & ~static_cast<unsigned long>(MS_RDONLY)) == 0) return false;
        // The daemon could not label a read-only copy. An agent that is not root cannot mount one.
        if (relabelled || ::geteuid() != 0) return leave(mount);
        DROVER_TRY(const auto restrictions, std::move(found));
        DROVER_TRY(const bool may_mount, sdk::mount_memory_dir(dir_));
        if (!may_mount) return leave(mount);
        // Another mount namespace would receive the copy before it is read-only.
        if (copies_.replaced.empty() && ::mount(nullptr, dir_.c_str(), nullptr, MS_PRIVATE, nullptr) != 0)
            return Error::from_errno("make " + dir_ + " private");
        const auto copy = join_path(dir_, std::to_string(copies_.replaced.size()));
        DROVER_CHECK(mount_read_only_copy(mount.source, copy, restrictions.flags));
        copies_.replaced.push_back(mount.target);
        mount.source = copy;
        mount.readonly = false;
        return true;
    }

 private:
    bool leave(const DockerMount& mount) {
        copies_.left.push_back(mount.target);
        return false;
    }

    const std::string& dir_;
    ReadOnlyCopies& copies_;
};

}  // namespace

Result<ReadOnlyCopies> mount_read_only_copies(const std::string& dir, ContainerSpec spec) {
    DROVER_CHECK(unmount_read_only_copies(dir));  // of an interrupted start
    DROVER_CHECK(remove_tree(dir));
    ReadOnlyCopies copies;
    CopyMaker maker(dir, copies);
    for (DockerMount& mount : spec.mounts) DROVER_CHECK(maker.replace(mount, false));
    // A bind becomes a mount, for which the daemon does not create a source that it cannot see.
    for (ContainerBind& bind : std::exchange(spec.binds, {})) {
        DockerMount mount{"bind", bind.target, bind.source, false, {}, {}, {}};
        bool relabelled = false;
        for (const std::string& option : split(bind.options, ',')) {
            mount.readonly |= option == "ro";
            relabelled |= option == "z" || option == "Z";
            if (matches_any({"*private", "*slave", "*shared"}, option))
                mount.bind_options = DockerBindOptions{option};
        }
        // The agent writes these files, and none is a program or a device. Host volumes are never binds.
        const bool is_agents = matches_any({"/alloc/logs", "/etc/hosts", "/etc/resolv.conf"}, bind.target);
        DROVER_TRY(const bool replaced, is_agents ? Result<bool>(false) : maker.replace(mount, relabelled));
        if (replaced)
            spec.mounts.push_back(std::move(mount));
        else
            spec.binds.push_back(std::move(bind));
    }
    copies.spec = std::move(spec);
    return copies;
}

Status unmount_read_only_copies(const std::string& dir) {
    // A copy shares mount events with its source, whose submounts would otherwise be unmounted too.
    if (::mount(nullptr, dir.c_str(), nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
        const bool never_mounted = errno == ENOENT || errno == EINVAL || errno == EPERM || errno == EACCES;
        return never_mounted ? Status() : Status(Error::from_errno("make " + dir + " private"));
    }
    std::vector<std::pair<std::string, bool>> entries;
    for (const auto& name : list_dir(dir).value_or(std::vector<std::string>()))
        entries.emplace_back(join_path(dir, name), is_directory_at(join_path(dir, name)));
    DROVER_CHECK(sdk::unmount_memory_dir(dir));
    for (const auto& [path, directory] : entries) DROVER_CHECK(make_empty_entry(path, directory));
    return {};
}

}  // namespace drover::drivers
