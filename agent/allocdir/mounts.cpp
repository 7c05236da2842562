// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/mounts.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr uint64_t kMountInfoBytesMax = 64u << 20;

Result<std::string> real_path(const std::string& path) {
    char resolved[PATH_MAX];
    // trusted path: an allocation's or a volume's top directory
    if (::realpath(path.c_str(), resolved) == nullptr) return Error::from_errno(path);
    return std::string(resolved);
}

Result<Directory::Entry> make_mount_point(const std::string& root, const std::string& inside,
                                          bool directory) {
    auto parts = split(inside, '/');
    std::erase_if(parts, [](const std::string& part) { return part.empty() || part == "."; });
    if (std::ranges::count(parts, "..") != 0)
        return make_error(Code::InvalidArgument, "{:?} must not contain \"..\"", inside);
    if (parts.empty())
        return make_error(Code::InvalidArgument, "{:?} must be a path below the root directory", inside);
    const std::string file = directory ? "" : std::exchange(parts.back(), "");
    DROVER_TRY(const auto top, Directory::open(root));
    DROVER_TRY(const auto dir, top.ensure_dir(join(parts, "/"), {0755}));
    if (!directory && !dir.exists(file)) DROVER_CHECK(dir.create(file, {0644}));
    DROVER_TRY(auto point, dir.find(file));
    if (S_ISLNK(point.mode)) return make_error(Code::PermissionDenied, "{:?} is a symbolic link", inside);
    if (S_ISDIR(point.mode) != directory)
        return make_error(Code::FailedPrecondition, "{:?} is a directory", inside);
    return point;
}

// `point` comes from the mount table, but a task may have replaced a part of it with a link since.
Status detach_mount(const std::string& point) {
    const size_t slash = point.rfind('/');
    const auto name = point.substr(slash + 1);
    DROVER_TRY(const auto host, Directory::open("/"));
    DROVER_TRY(const auto parent, host.subdir(point.substr(0, slash)));
    const auto entry = parent.find(name);  // fails for a dead FUSE mount, which must go too
    if (entry && ::mount(nullptr, entry->proc_path().c_str(), nullptr, MS_PRIVATE | MS_REC, nullptr) != 0)
        return Error::from_errno(fmt::format("unmount {}", point));
    if (::umount2(join_path(parent.self().proc_path(), name).c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) != 0)
        return Error::from_errno(fmt::format("unmount {}", point));
    return {};
}

Result<bool> is_mount_point(int fd, const std::string& what) {
    struct statx st {};
    if (::statx(fd, "", AT_EMPTY_PATH, 0, &st) != 0) return Error::from_errno(fmt::format("statx {}", what));
    if ((st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) == 0)
        return make_error(Code::Unimplemented,
                          "this kernel cannot identify mount points; Linux 5.8 or later is required");
    return (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

// mountinfo writes space, tab, newline and backslash as three octal digits.
std::string unescape(std::string_view text) {
    std::string out;
    for (size_t i = 0; i < text.size(); ++i) {
        const auto octal = [&](size_t at) { return at < text.size() && text[at] >= '0' && text[at] <= '7'; };
        if (text[i] == '\\' && octal(i + 1) && octal(i + 2) && octal(i + 3)) {
            out += static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 + (text[i + 3] - '0'));
            i += 3;
        } else {
            out += text[i];
        }
    }
    return out;
}

}  // namespace

Status bind_mount(const std::string& source, const std::string& root, const std::string& inside, Access access) {
    DROVER_TRY(const auto host, Directory::open("/"));
    DROVER_TRY(const auto entry, host.find(source, Links::Inside));
    return bind_mount(entry, root, inside, access);
}

Status bind_mount(const Directory::Entry& source, const std::string& root, const std::string& inside,
                  Access access) {
    if (!S_ISDIR(source.mode) && !S_ISREG(source.mode))
        return make_error(Code::InvalidArgument, "{:?} is neither a directory nor a file", source.path);
    DROVER_TRY(const auto point, make_mount_point(root, inside, S_ISDIR(source.mode)));
    DROVER_TRY(const bool mounted, is_mount_point(point.fd.get(), inside));
    if (mounted) return {};
    // A copy of the mounts that nobody sees is given its options first: a shared one would pass what is unmounted
    // here on to the host.
    constexpr unsigned kFlags = OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH | AT_RECURSIVE;
    UniqueFd tree(static_cast<int>(::syscall(SYS_open_tree, source.fd.get(), "", kFlags)));
    if (!tree) return Error::from_errno(fmt::format("open_tree {}", source.path));
    struct mount_attr attributes {};
    attributes.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
    if (access == Access::ReadOnly) attributes.attr_set |= MOUNT_ATTR_RDONLY;
    attributes.propagation = MS_PRIVATE;
    if (::syscall(SYS_mount_setattr, tree.get(), "", AT_EMPTY_PATH | AT_RECURSIVE, &attributes,
                  sizeof attributes) != 0)
        return Error::from_errno(fmt::format("mount_setattr {}", source.path));
    if (::syscall(SYS_move_mount, tree.get(), "", point.fd.get(), "",
                  MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) != 0)
        return Error::from_errno(fmt::format("mount {} at {}", source.path, inside));
    return {};
}

Status mount_memory(const std::string& root, const std::string& inside, int64_t size_mb) {
    DROVER_TRY(const auto point, make_mount_point(root, inside, true));
    DROVER_TRY(const bool mounted, is_mount_point(point.fd.get(), inside));
    if (mounted) return {};
    DROVER_TRY(const auto names, list_dir(point.proc_path()));
    if (!names.empty()) return {};
    const auto options = fmt::format("size={}m,mode={:o},uid={},gid={}", size_mb, point.mode & 07777,
                                     point.owner.uid, point.owner.gid);
    for (const char* more : {",noswap", ""}) {  // Linux 6.4 has it
        constexpr unsigned long kFlags = MS_NOSUID | MS_NODEV | MS_NOEXEC;
        if (::mount("tmpfs", point.proc_path().c_str(), "tmpfs", kFlags, (options + more).c_str()) == 0)
            return {};
        if (errno != EINVAL) break;
    }
    return Error::from_errno(fmt::format("mount an in-memory file system at {}", inside));
}

Status unmount_memory(const std::string& root, const std::string& inside) {
    const auto top = Directory::open(root);
    const auto point = top ? top->find(inside) : Result<Directory::Entry>(top.error());
    if (!point) return point.error().code() == Code::NotFound ? Status() : point.error();
    if (!point->is_mount || ::umount2(point->proc_path().c_str(), MNT_DETACH) == 0) return {};
    return Error::from_errno(fmt::format("unmount {}", inside));
}

bool may_not_mount(const Error& error) {
    const int number = error.system_errno();
    return number == EPERM || number == EACCES || number == ENOSYS || number == ENODEV ||
           error.code() == Code::Unimplemented;
}

Result<std::vector<std::string>> mounts_below(const std::string& path) {
    std::vector<std::string> out;
    auto real = real_path(path);
    if (!real && real.error().code() == Code::NotFound) return out;
    if (!real) return std::move(real).error();
    DROVER_TRY(const auto text, read_file("/proc/self/mountinfo", kMountInfoBytesMax));
    // There are some for each allocation that is kept, so only what is needed of a line is looked at: its
    // fifth field.
    for (std::string_view left = text; !left.empty();
         left.remove_prefix(std::min(left.find('\n'), left.size() - 1) + 1)) {
        size_t begin = 0;
        for (int field = 1; field < 5 && begin != std::string_view::npos; ++field)
            begin = left.find(' ', begin + 1);
        if (begin == std::string_view::npos) break;
        const auto written = left.substr(begin + 1, left.find(' ', begin + 1) - begin - 1);
        if (written.size() < real->size()) continue;
        auto point = unescape(written);
        if (point == *real || starts_with(point, *real + "/")) out.push_back(std::move(point));
    }
    return out;
}

Status unmount_below(const std::string& path) {
    DROVER_TRY(auto points, mounts_below(path));
    while (!points.empty()) {
        // The oldest goes with all that is mounted on and below it, and whoever made it (a driver may have):
        // what a shared mount has below it stays mounted where it came from. So of the later ones some are
        // gone already.
        for (const auto& point : points) {
            auto detached = detach_mount(point);
            if (detached) continue;
            const int number = detached.error().system_errno();
            const bool gone = number == EINVAL || number == ENOENT;
            if (!gone || point == points.front()) return detached;
        }
        DROVER_TRY(auto left, mounts_below(path));
        if (left.size() >= points.size())
            return make_error(Code::FailedPrecondition, "cannot unmount {}: new mounts keep appearing",
                              left.front());
        points = std::move(left);
    }
    return {};
}

}  // namespace drover::agent
