// SPDX-License-Identifier: Apache-2.0
#include "agent/allocdir/mounts.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr uint64_t kMountInfoBytesMax = 64u << 20;

Result<std::string> real_path(const std::string& path) {
    char resolved[PATH_MAX];
    if (::realpath(path.c_str(), resolved) == nullptr) return Error::from_errno(path);
    return std::string(resolved);
}

// One component below `dir`, made when it is missing; never through a symlink.
Result<UniqueFd> enter(int dir, const std::string& name, bool directory, const std::string& inside) {
    const auto open = [&] { return UniqueFd(::openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC)); };
    UniqueFd fd = open();
    if (!fd && directory) {
        if (::mkdirat(dir, name.c_str(), 0755) != 0 && errno != EEXIST)
            return Error::from_errno(fmt::format("mkdir {}", inside));
    } else if (!fd) {
        UniqueFd file(::openat(dir, name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0644));
        if (!file && errno != EEXIST) return Error::from_errno(fmt::format("create {}", inside));
    }
    if (!fd) fd = open();
    struct stat st {};
    if (!fd || ::fstat(fd.get(), &st) != 0) return Error::from_errno(fmt::format("open {}", inside));
    if (S_ISLNK(st.st_mode)) return make_error(Code::PermissionDenied, "{}: {:?} is a symlink", inside, name);
    if (S_ISDIR(st.st_mode) != directory) {
        return make_error(Code::FailedPrecondition, "{}: {:?} is {}a directory", inside, name,
                          directory ? "not " : "");
    }
    return fd;
}

Result<UniqueFd> make_mount_point(const std::string& root, const std::string& inside, bool directory) {
    UniqueFd at(::open(root.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!at) return Error::from_errno(fmt::format("open {}", root));
    std::vector<std::string> parts;
    for (auto& part : split(inside, '/')) {
        if (part.empty() || part == ".") continue;
        if (part == "..") return make_error(Code::InvalidArgument, "{:?} has \"..\" in it", inside);
        parts.push_back(std::move(part));
    }
    if (parts.empty()) return make_error(Code::InvalidArgument, "{:?} names nothing below the root", inside);
    for (size_t i = 0; i < parts.size(); ++i) {
        DROVER_TRY(at, enter(at.get(), parts[i], directory || i + 1 < parts.size(), inside));
    }
    return at;
}

Result<bool> is_mount_point(int fd, const std::string& what) {
    struct statx st {};
    if (::statx(fd, "", AT_EMPTY_PATH, 0, &st) != 0) return Error::from_errno(fmt::format("statx {}", what));
    if ((st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) == 0)
        return make_error(Code::Unimplemented, "this kernel does not tell mount points (Linux 5.8 does)");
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
    UniqueFd from(::open(source.c_str(), O_PATH | O_CLOEXEC));
    struct stat st {};
    if (!from || ::fstat(from.get(), &st) != 0) return Error::from_errno(source);
    if (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode))
        return make_error(Code::InvalidArgument, "{:?} is neither a directory nor a file", source);
    DROVER_TRY(const UniqueFd point, make_mount_point(root, inside, S_ISDIR(st.st_mode)));
    DROVER_TRY(const bool mounted, is_mount_point(point.get(), inside));
    if (mounted) return {};
    // A copy of the mounts that nobody sees is given its options first: a shared one would pass what is unmounted
    // here on to the host.
    constexpr unsigned kFlags = OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH | AT_RECURSIVE;
    UniqueFd tree(::open_tree(from.get(), "", kFlags));
    if (!tree) return Error::from_errno(fmt::format("open_tree {}", source));
    struct mount_attr attributes {};
    attributes.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
    if (access == Access::ReadOnly) attributes.attr_set |= MOUNT_ATTR_RDONLY;
    attributes.propagation = MS_PRIVATE;
    if (::mount_setattr(tree.get(), "", AT_EMPTY_PATH | AT_RECURSIVE, &attributes, sizeof attributes) != 0)
        return Error::from_errno(fmt::format("mount_setattr {}", source));
    if (::move_mount(tree.get(), "", point.get(), "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) != 0)
        return Error::from_errno(fmt::format("mount {} at {}", source, inside));
    return {};
}

Status mount_memory(const std::string& root, const std::string& inside, int64_t size_mb) {
    DROVER_TRY(const UniqueFd point, make_mount_point(root, inside, true));
    DROVER_TRY(const bool mounted, is_mount_point(point.get(), inside));
    if (mounted) return {};
    const auto place = fmt::format("/proc/self/fd/{}", point.get());
    DROVER_TRY(const auto names, list_dir(place));
    struct stat st {};
    if (!names.empty() || ::fstat(point.get(), &st) != 0) return {};
    const auto options =
        fmt::format("size={}m,mode={:o},uid={},gid={}", size_mb, st.st_mode & 07777, st.st_uid, st.st_gid);
    for (const char* more : {",noswap", ""}) {  // Linux 6.4 has it
        constexpr unsigned long kFlags = MS_NOSUID | MS_NODEV | MS_NOEXEC;
        if (::mount("tmpfs", place.c_str(), "tmpfs", kFlags, (options + more).c_str()) == 0) return {};
        if (errno != EINVAL) break;
    }
    return Error::from_errno(fmt::format("mount a file system in memory at {}", inside));
}

Status unmount_memory(const std::string& root, const std::string& inside) {
    if (!path_exists(join_path(root, inside))) return {};
    DROVER_TRY(const UniqueFd point, make_mount_point(root, inside, true));
    DROVER_TRY(const bool mounted, is_mount_point(point.get(), inside));
    if (!mounted || ::umount2(fmt::format("/proc/self/fd/{}", point.get()).c_str(), MNT_DETACH) == 0)
        return {};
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
            if (::mount(nullptr, point.c_str(), nullptr, MS_PRIVATE | MS_REC, nullptr) == 0 &&
                ::umount2(point.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
                continue;
            const bool gone = errno == EINVAL || errno == ENOENT;
            if (!gone || point == points.front()) return Error::from_errno(fmt::format("unmount {}", point));
        }
        DROVER_TRY(auto left, mounts_below(path));
        if (left.size() >= points.size())
            return make_error(Code::FailedPrecondition, "{} is mounted again and again", left.front());
        points = std::move(left);
    }
    return {};
}

}  // namespace drover::agent
