// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/helper/volume.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

struct MountEntry {
    std::string id, parent, root, point, type, source;
};

std::vector<MountEntry> read_mount_table() {
    std::vector<MountEntry> table;
    for (const auto& line : split(read_file("/proc/self/mountinfo").value_or(""), '\n')) {
        const auto fields = split(line, ' ');
        const auto dash = std::ranges::find(fields, "-");
        if (dash - fields.begin() < 6 || fields.end() - dash < 3) continue;
        table.push_back(
            {fields[0], fields[1], fields[3], replace_all(fields[4], "\\040", " "), dash[1], dash[2]});
    }
    return table;
}

MountEntry mount_of(int fd, const std::vector<MountEntry>& table) {
    constexpr std::string_view kField = "mnt_id:";
    for (const auto& line : split(read_file(fmt::format("/proc/self/fdinfo/{}", fd)).value_or(""), '\n'))
        for (const auto& mount : table)
            if (line.starts_with(kField) && trim(std::string_view(line).substr(kField.size())) == mount.id)
                return mount;
    return {"", "", "/", "/", "", ""};  // a chroot's own mount is not listed
}

// XFS derives its file system ID from the device number, which a reboot can change.
uint64_t xfs_uuid_digest(const std::string& mount_point) {
    std::array<uint64_t, 14> geometry{};  // struct xfs_fsop_geom_v1, whose UUID begins at byte 64
    const UniqueFd dir(::open(mount_point.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    ::ioctl(dir.get(), _IOR('X', 100, decltype(geometry)), geometry.data());
    return geometry[8] ^ geometry[9];
}

// The result is stored and compared, so it has only what a reboot keeps, and its form must not change.
std::string identify(const MountEntry& mount, uint64_t fs_id) {
    if (mount.point == "/") return "the root file system";
    std::string text = mount.type == "nfs4" ? "nfs" : mount.type;
    if (mount.type == "xfs") fs_id = xfs_uuid_digest(mount.point);
    if (mount.type.starts_with("ext") || mount.type == "btrfs" || mount.type == "xfs")
        text += fmt::format(" {:016x}", fs_id);
    else if (!mount.source.starts_with("/dev/") && mount.source != mount.type && mount.type != "autofs")
        text += " " + mount.source;
    if (mount.root != "/") text += fmt::format("[{}]", mount.root);
    return text + " at " + mount.point;
}

// autofs itself always responds. Asks one of its mounts for each server, so that the others can expire.
int ask_automounted_servers(const MountEntry& autofs, const std::string& path,
                            const std::vector<MountEntry>& table) {
    std::set<std::string> servers;
    for (const auto& mount : table) {
        if (mount.parent != autofs.id || !mount.point.starts_with(path + "/")) continue;
        if (!servers.insert(mount.source.substr(0, mount.source.rfind(':'))).second) continue;
        // Other errors, such as that of a deleted home, concern only this mount.
        if (struct statvfs info{};
            ::statvfs(mount.point.c_str(), &info) != 0 && (errno == EIO || errno == ETIMEDOUT))
            return errno;
    }
    return 0;
}

}  // namespace

nlohmann::json inspect_volume(const std::string& path) {
    UniqueFd fd(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));  // O_DIRECTORY triggers an automount
    const bool is_directory = static_cast<bool>(fd);
    if (!fd && errno == ENOTDIR) fd.reset(::open(path.c_str(), O_PATH | O_CLOEXEC));
    // Unlike stat, this is never answered from a cache, and it needs no permission under root_squash.
    struct statvfs info {};
    if (!fd || (::fstatvfs(fd.get(), &info) != 0 && errno != ENOSYS)) {
        const int error = errno;
        return {{"errno", error}};
    }
    std::error_code ignored;
    const std::string real_path =
        std::filesystem::read_symlink(fmt::format("/proc/self/fd/{}", fd.get()), ignored);
    const auto table = read_mount_table();
    const MountEntry mount = mount_of(fd.get(), table);
    if (const int error = mount.type == "autofs" ? ask_automounted_servers(mount, real_path, table) : 0)
        return {{"errno", error}};
    const auto is_automount = [&](const MountEntry& other) {
        return other.type == "autofs" && !other.point.starts_with("/proc/") &&
               (other.id == mount.id || other.point.starts_with(real_path + "/"));
    };
    return {{"real_path", real_path},
            {"file_system", identify(mount, info.f_fsid)},
            {"is_directory", is_directory},
            {"has_automounts", std::ranges::any_of(table, is_automount)},
            {"allows_suid_or_devices", (~info.f_flag & (ST_NOSUID | ST_NODEV)) != 0}};
}

}  // namespace drover::agent
