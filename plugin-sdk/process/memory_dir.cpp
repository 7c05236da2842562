// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/memory_dir.h"

#include <sys/mount.h>

#include "base/directory.h"
#include "base/files.h"

namespace drover::sdk {
namespace {

bool has_own_file_system(const std::string& path) {
    const auto dir = Directory::open(path);
    if (!dir) return false;
    const auto parent = Directory::open(path + "/..");
    return parent && parent->self().device != dir->self().device;
}

}  // namespace

Result<bool> mount_memory_dir(const std::string& path) {
    DROVER_CHECK(make_dirs(path, 0700));
    if (has_own_file_system(path)) return true;
    // 32 MB is more than any task's environment needs. Try noswap first; kernels before Linux 6.4 reject it.
    for (const char* options : {"size=32m,mode=700,noswap", "size=32m,mode=700"}) {
        if (::mount("tmpfs", path.c_str(), "tmpfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, options) == 0)
            return true;
        if (errno != EINVAL) break;
    }
    if (errno == EPERM || errno == EACCES || errno == ENOSYS || errno == ENODEV) return false;
    return Error::from_errno("mount a tmpfs at " + path);
}

Status unmount_memory_dir(const std::string& path) {
    if (!has_own_file_system(path) || ::umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) return {};
    if (errno == EINVAL || errno == ENOENT) return {};  // another thread unmounted it first
    return Error::from_errno("unmount " + path);
}

Status remove_memory_dir(const std::string& path) {
    DROVER_CHECK(unmount_memory_dir(path));
    return remove_tree(path);
}

}  // namespace drover::sdk
