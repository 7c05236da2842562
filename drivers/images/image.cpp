// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/image.h"

#include <fcntl.h>
#include <sys/mount.h>

#include "base/files.h"

namespace drover::drivers::images {

std::string writable_layer(const std::string& dir) {
    return dir + "/overlay/upper";
}

Result<std::string> mount_root(const Image& image, const std::string& dir, Owner root_user) {
    DROVER_CHECK(unmount_root(dir));
    return mount_overlay(image, dir, root_user);
}

Result<std::string> mount_overlay(const Image& image, const std::string& dir, Owner root_user) {
    const std::string root = dir + "/rootfs", work = dir + "/overlay/work";
    DROVER_CHECK(make_dirs(work));
    DROVER_CHECK(make_dirs(root));
    DROVER_CHECK(make_dirs(writable_layer(dir), 0755));
    DROVER_TRY(const auto upper, Directory::open(writable_layer(dir)));
    DROVER_CHECK(upper.self().set_owner(root_user));  // of the container's "/"

    // The kernel's defaults for these features vary, and they would tie a layer to the mount that wrote it.
    std::string options = "index=off,metacopy=off,redirect_dir=off";
    // Directories are named by descriptor, because the options must fit into 4096 bytes.
    std::vector<UniqueFd> opened;
    const auto add = [&](std::string_view prefix, const std::string& path) -> Status {
        UniqueFd fd(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
        if (!fd) return Error::from_errno("open " + path);
        options += fmt::format("{}/proc/self/fd/{}", prefix, fd.get());
        opened.push_back(std::move(fd));
        return {};
    };
    DROVER_CHECK(add(",upperdir=", writable_layer(dir)));
    DROVER_CHECK(add(",workdir=", work));
    // An overlay needs a lower directory. Without layers, the empty mount point serves as one.
    DROVER_CHECK(add(",lowerdir=", image.layers.empty() ? root : image.layers.back()));
    for (size_t above = image.layers.size(); above > 1; --above)
        DROVER_CHECK(add(":", image.layers[above - 2]));

    // Without "volatile" (Linux 5.10), each unmount flushes the whole underlying file system.
    for (const std::string& variant : {options + ",volatile", options}) {
        if (::mount("overlay", root.c_str(), "overlay", 0, variant.c_str()) == 0) return root;
        if (errno != EINVAL) return Error::from_errno("mount overlayfs at " + root);
    }
    return make_error(Code::FailedPrecondition,
                      "cannot mount overlayfs at {}; put the data directory on ext4, XFS or Btrfs", root);
}

Status unmount_root(const std::string& dir) {
    const std::string root = dir + "/rootfs";
    while (::umount2(root.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) {
    }
    // Fails if the root is still mounted.
    if (::rmdir(root.c_str()) != 0 && errno != ENOENT) return Error::from_errno("unmount " + root);
    return remove_tree(dir + "/overlay");
}

}  // namespace drover::drivers::images
