// SPDX-License-Identifier: Apache-2.0
// Converts a request's mounts and the image's volumes to mounts of the bundle.
#include <algorithm>
#include <array>
#include <filesystem>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/common/command_path.h"
#include "drivers/common/limits.h"
#include "drivers/common/mount_targets.h"
#include "drivers/oci/container_request.h"

namespace drover::drivers::oci {
namespace {

constexpr size_t kImageVolumesMax = 256;
constexpr std::array kKernelDirs{"/dev", "/proc", "/sys"};

std::string mount_target(const std::string& path) {
    // trusted path: no file access
    std::string normal = std::filesystem::path("/./" + path + "/").lexically_normal();
    if (normal.size() > 1) normal.pop_back();
    return normal;
}

// The runtime takes any option of mount(8), so only Docker's are passed on.
Result<BindMount> checked_bind(const std::string& source, const std::string& target,
                               const std::vector<std::string>& options) {
    BindMount mount{source, mount_target(target), {"rprivate"}};
    for (const std::string& option : options) {
        if (matches_any({"private", "rprivate", "shared", "rshared", "slave", "rslave"}, option))
            mount.options[0] = option;
        else if (option == "ro")
            mount.options.push_back(option);
        else if (!matches_any({"", "rw", "z", "Z", "cached", "consistent", "delegated"}, option))
            return invalid(fmt::format("mount {}: expected ro, rw, z, Z or a propagation mode, found {:?}",
                                       target, option));
    }
    return mount;
}

// A mount whose source does not exist yet.
struct VolumeMount {
    size_t index = 0;  // among the task's mounts
    std::string name;  // empty: anonymous
    bool copy = true;
};

Result<BindMount> requested_mount(const DockerMount& mount) {
    const std::string access = mount.readonly ? "ro" : "rw";
    if (mount.type == "volume") return checked_bind("", mount.target, {access});
    if (mount.type == "bind")
        return checked_bind(mount.source, mount.target,
                            {access, mount.bind_options ? mount.bind_options->propagation : ""});
    BindMount tmpfs{"tmpfs", mount_target(mount.target), {access, "noexec", "nosuid", "nodev"}, "tmpfs"};
    const auto options = mount.tmpfs_options.value_or(DockerTmpfsOptions());
    if (options.size > 0) tmpfs.options.push_back(fmt::format("size={}", options.size));
    if (options.mode > 0) tmpfs.options.push_back(fmt::format("mode={:o}", options.mode));
    return tmpfs;
}

// Leaves the sources of volumes empty, and adds them to `volumes`.
Result<std::vector<BindMount>> requested_mounts(const ContainerRequest& request,
                                                std::vector<VolumeMount>& volumes) {
    std::vector<BindMount> mounts;
    for (const auto& bind : request.spec.binds) {
        auto options = split(bind.options, ',');
        const bool is_volume = !request.config.volume_driver.empty() && !bind.source.starts_with('/');
        if (is_volume) volumes.push_back({mounts.size(), bind.source, std::erase(options, "nocopy") == 0});
        DROVER_TRY(auto mount, checked_bind(is_volume ? "" : bind.source, bind.target, options));
        mounts.push_back(std::move(mount));
    }
    for (const auto& entry : request.spec.mounts) {
        if (entry.type == "volume")
            volumes.push_back(
                {mounts.size(), entry.source, !entry.volume_options || !entry.volume_options->no_copy});
        DROVER_TRY(auto mount, requested_mount(entry));
        mounts.push_back(std::move(mount));
    }
    return mounts;
}

// Creates the volume for `target`, and returns its path. An anonymous one is removed with the task.
Result<std::string> volume_source(const ContainerRequest& request, const VolumeMount& volume,
                                  const std::string& root, const std::string& target, const std::string& dir,
                                  const VolumeStore& store) {
    std::optional<Directory> content;
    if (auto found = find_in_view(target, {{"/", root}}); found && volume.copy) {
        DROVER_TRY(content, Directory::from(std::move(*found)));
    }
    if (!volume.name.empty()) return store.open_named(request.task.namespace_name, volume.name, content);
    auto path = store.create_anonymous(writable_dir(dir), fmt::format("volume-{}", volume.index), content);
    if (!path && path.error().system_errno() == ENOSPC && !request.task.scratch_dir.empty())
        return std::move(path).context("the image's files do not fit; raise ephemeral_disk.size");
    return path;
}

// A volume there would let the image supply files that the runtime trusts, such as /dev/null.
bool covers_kernel_files(const std::string& root, const std::string& target) {
    const std::string resolved = host_path(target, {{"/", root}});
    if (resolved.empty() || resolved == root + "/") return true;  // empty: too many symlinks to tell
    return std::ranges::any_of(
        kKernelDirs, [&](const char* dir) { return (resolved + "/").starts_with(root + dir + "/"); });
}

// `task_dirs` contain the sources whose content a job controls.
Status check_mount_targets(const std::vector<std::string>& task_dirs, const Bundle& bundle) {
    std::vector<PlannedMount> mounts;
    mounts.reserve(bundle.mounts.size());
    for (const auto& mount : bundle.mounts) mounts.push_back({mount.source, mount.destination});
    DROVER_TRY(const auto targets, resolve_mount_targets(bundle.root, mounts));
    for (size_t i = 0; i < targets.size(); ++i) {
        // The runtime mounts these paths elsewhere as root, without checking what they are.
        const auto has_source = [&](const std::string& dir) {
            return mounts[i].source.starts_with(dir + "/");
        };
        if (!bundle.privileged && std::ranges::any_of(task_dirs, has_source) &&
            matches_any({"/", "/dev", "/dev/null", "/dev/pts"}, targets[i]))
            return invalid(fmt::format("mount {}: a task's files cannot replace the standard devices",
                                       mounts[i].target));
    }
    return {};
}

}  // namespace

Status prepare_image_root(const std::string& path, Owner root_user) {
    DROVER_TRY(const auto root, Directory::open(path));
    // Emptied too, so that paths do not resolve through symlinks that the runtime's mounts will hide.
    for (const char* dir : kKernelDirs) {
        DROVER_CHECK(root.remove_all(dir));
        DROVER_CHECK(root.ensure_dir(dir, {0755, root_user}));
    }
    if (!root.subdir("etc")) DROVER_CHECK(root.remove("etc"));
    DROVER_CHECK(root.ensure_dir("etc", {0755, root_user}));
    for (const char* file : {".dockerenv", "etc/hostname", "etc/hosts", "etc/resolv.conf"}) {
        if (const auto found = root.find(file); found && S_ISREG(found->mode)) continue;
        DROVER_CHECK(root.remove_all(file));
        DROVER_CHECK(root.create(file, {0644, root_user}));
    }
    DROVER_CHECK(root.remove_all("etc/mtab"));
    return root.symlink("/proc/mounts", "etc/mtab");
}

Status set_mounts(const ContainerRequest& request, const images::ImageConfig& image, const std::string& dir,
                  const VolumeStore& store, const PinnedFiles& pins, Bundle& bundle) {
    std::vector<VolumeMount> volumes;
    DROVER_TRY(auto mounts, requested_mounts(request, volumes));
    const auto mounts_at = [&](const std::string& target) {
        return std::ranges::count(mounts, target, &BindMount::destination);
    };
    for (const BindMount& mount : mounts) {
        if (mount.destination == "/") return invalid("mount: the target cannot be \"/\"");
        if (mounts_at(mount.destination) > 1)
            return invalid(fmt::format("mount {}: two mounts have this target", mount.destination));
        if (mount.options[0].ends_with("shared")) bundle.root_propagation = "rshared";
        if (!mount.type.empty() || mount.source.empty() || mount.source.starts_with(dir + "/")) continue;
        // trusted path: a source that is not pinned is the agent's, or jobs may mount any host path
        if (!path_exists(mount.source)) DROVER_CHECK(make_dirs(mount.source, 0755));
    }
    bundle.mounts.push_back({"cgroup",
                             "/sys/fs/cgroup",
                             {"nosuid", "noexec", "nodev", bundle.privileged ? "rw" : "ro"},
                             "cgroup"});
    // The task's mounts replace the driver's and the image's.
    for (const BindMount& mount : bundle.mounts)
        if (mounts_at(mount.destination) == 0) mounts.push_back(mount);
    if (image.volumes.size() > kImageVolumesMax)
        return invalid(fmt::format("image: expected at most {} volumes, found {}", kImageVolumesMax,
                                   image.volumes.size()));
    for (const std::string& path : image.volumes) {
        const std::string target = mount_target(path);
        if (mounts_at(target) > 0 || covers_kernel_files(bundle.root, target)) continue;
        volumes.push_back({mounts.size(), "", true});
        mounts.push_back({"", target, {"rprivate"}});
    }
    for (const VolumeMount& volume : volumes) {
        BindMount& mount = mounts[volume.index];
        DROVER_TRY(mount.source, volume_source(request, volume, bundle.root, mount.destination, dir, store)
                                     .context("volume at " + mount.destination));
    }
    std::ranges::stable_sort(mounts, {},
                             [](const BindMount& mount) { return path_depth(mount.destination); });
    bundle.mounts = std::move(mounts);
    DROVER_CHECK(pins.mount());
    return check_mount_targets({dir, writable_dir(dir), store.named_dir}, bundle);
}

}  // namespace drover::drivers::oci
