// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/helper/volume.h"

#include <fcntl.h>
#include <grp.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>
#include <set>

#include "agent/probe/file_systems.h"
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

std::vector<std::string> automounted_below(const std::string& path, const std::vector<MountEntry>& table) {
    std::set<std::string> maps;
    for (const auto& mount : table)
        if (mount.type == "autofs") maps.insert(mount.id);
    std::vector<std::string> points;
    for (const auto& mount : table)
        if (points.size() < kAutomountsMax && mount.type != "autofs" && maps.contains(mount.parent) &&
            mount.point.starts_with(path + "/"))
            points.push_back(mount.point);
    return points;
}

bool can_automount(const char* point) {
    return UniqueFd(::open(point, O_PATH | O_DIRECTORY | O_CLOEXEC)).valid();
}

bool is_on_autofs(const UniqueFd& fd) {
    struct statfs info {};
    return fd && ::fstatfs(fd.get(), &info) == 0 && info.f_type == AUTOFS_SUPER_MAGIC;
}

// Returns true if a file server responds for any mount directly below the autofs directory.
bool map_responds(const std::string& directory) {
    return std::ranges::any_of(read_mount_table(), [&](const MountEntry& mount) {
        if (mount.type == "autofs" || mount.point.substr(0, mount.point.rfind('/')) != directory)
            return false;
        struct statvfs info {};
        return ::statvfs(mount.point.c_str(), &info) == 0 || errno == ESTALE || errno == EACCES;
    });
}

// Other errors are the file system's answer, which the task's start reports. systemd's automounts fail with
// ENODEV.
bool is_outage(int error) {
    constexpr std::array kErrors = {ECONNABORTED, ECONNREFUSED, EHOSTDOWN, EHOSTUNREACH,
                                    EIO,          ENETUNREACH,  ENODEV,    ENOTCONN,
                                    ESHUTDOWN,    ESTALE,       ETIMEDOUT};
    return std::ranges::count(kErrors, error) > 0;
}

// Returns null if the directory, or else its deepest ancestor that the user can open, responds. Stops at a
// link, which may mean something else in the task's file system.
nlohmann::json walk_to_directory(const UniqueFd& root, std::string at, const std::string& path) {
    constexpr int kFlags = O_PATH | O_NOFOLLOW | O_CLOEXEC;
    UniqueFd dir(::dup(root.get()));
    for (const auto& name : split(path, '/')) {
        const std::string below = join_path(at, name);
        UniqueFd next(::openat(dir.get(), name.c_str(), kFlags | O_DIRECTORY));
        const int error = next ? 0 : errno;
        if (is_outage(error)) return {{"path", below}, {"errno", error}};
        // Without O_DIRECTORY, an entry that the map lists opens unmounted. Its name is not mistyped.
        if (error == ENOENT && is_on_autofs(UniqueFd(::openat(dir.get(), name.c_str(), kFlags))))
            return {{"path", below}, {"map_responds", false}};
        if (error == ENOENT && is_on_autofs(dir))
            return {{"path", below}, {"map_responds", map_responds(at)}};
        if (!next) break;
        dir = std::move(next);
        at = below;
    }
    struct statvfs info {};
    const int error = ::fstatvfs(dir.get(), &info) == 0 ? 0 : errno;
    if (is_outage(error)) return {{"path", at}, {"errno", error}};
    return nullptr;
}

// Acts as another user while it exists. The real and saved user IDs stay, so that the user can neither signal
// nor trace this process.
class AssumedIds {
 public:
    explicit AssumedIds(const std::string& text) {
        std::vector<uint32_t> ids;
        for (const auto& id : split(text, ','))
            ids.push_back(static_cast<uint32_t>(parse_uint(id).value_or(0)));
        if (ids.size() < 2) return;
        if (::geteuid() != 0) {
            succeeded_ = ::geteuid() == ids[0];
            return;
        }
        groups_.resize(static_cast<size_t>(std::max(0, ::getgroups(0, nullptr))));
        changed_ = ::getgroups(static_cast<int>(groups_.size()), groups_.data()) >= 0 &&
                   ::setgroups(ids.size() - 2, ids.data() + 2) == 0;
        succeeded_ = changed_ && ::setegid(ids[1]) == 0 && ::seteuid(ids[0]) == 0;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);  // a change of IDs clears it
    }
    AssumedIds(const AssumedIds&) = delete;
    AssumedIds& operator=(const AssumedIds&) = delete;
    ~AssumedIds() {
        if (!changed_) return;
        if (::seteuid(0) != 0 || ::setegid(gid_) != 0 || ::setgroups(groups_.size(), groups_.data()) != 0)
            std::abort();  // the next request must not run as this user
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    }

    bool succeeded() const { return succeeded_; }

 private:
    const gid_t gid_ = ::getegid();
    std::vector<gid_t> groups_;
    bool changed_ = false;
    bool succeeded_ = false;
};

}  // namespace

nlohmann::json inspect_volume(const std::string& path, std::span<char*> automounts) {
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
    const auto is_in_volume = [&](const MountEntry& other) {
        return other.id == mount.id || other.point.starts_with(real_path + "/");
    };
    const auto is_automount = [&](const MountEntry& other) {
        return other.type == "autofs" && !other.point.starts_with("/proc/") && is_in_volume(other);
    };
    const auto is_network_mount = [&](const MountEntry& other) {
        return is_network_file_system(other.type) && is_in_volume(other);
    };
    const bool has_automounts = std::ranges::any_of(table, is_automount);
    const auto automounted = automounted_below(real_path, table);
    const bool automounts_fail = has_automounts && automounted.empty() && !automounts.empty() &&
                                 std::ranges::none_of(automounts, can_automount);
    return {{"real_path", real_path},
            {"file_system", identify(mount, info.f_fsid)},
            {"is_directory", is_directory},
            {"has_automounts", has_automounts},
            {"allows_suid_or_devices", (~info.f_flag & (ST_NOSUID | ST_NODEV)) != 0},
            {"has_network_mounts", std::ranges::any_of(table, is_network_mount)},
            {"automounted", automounted},
            {"automounts_fail", automounts_fail}};
}

nlohmann::json inspect_directories(const std::string& ids, const std::string& root, std::span<char*> paths) {
    // Like the driver that mounts it, this opens the volume itself with the agent's rights.
    const UniqueFd volume(::open(root.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (const int error = volume ? 0 : errno; is_outage(error)) return {{"path", root}, {"errno", error}};
    if (const AssumedIds user(ids); volume && user.succeeded())
        for (const char* path : paths)
            if (auto fault = walk_to_directory(volume, root, path); !fault.is_null()) return fault;
    return nlohmann::json::object();
}

}  // namespace drover::agent
