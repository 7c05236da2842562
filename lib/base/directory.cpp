// SPDX-License-Identifier: Apache-2.0
#include "base/directory.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cstdio>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover {
namespace {

using DirEntry = Directory::Entry;

constexpr size_t kResolveDepthMax = 256;  // each directory level keeps a file descriptor open
constexpr int kResolveLinksMax = 40;      // symlinks followed per lookup, as in the kernel

Error path_error(std::string_view action, std::string_view path, int number = errno) {
    return Error::from_errno(fmt::format("{} {}", action, path), number);
}

Error link_refused(const DirEntry& link) {
    return make_error(Code::PermissionDenied, "{:?} is a symbolic link", link.path);
}

// Replaces the entry's /proc name in an error message with its path.
template <class T>
Result<T> with_path_of(const DirEntry& entry, Result<T> result) {
    if (result) return result;
    return Error(result.error().code(), replace_all(result.error().message(), entry.proc_path(), entry.path));
}

Result<DirEntry> pin_entry(int dir, const std::string& name, std::string path) {
    DirEntry entry;
    entry.fd.reset(::openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    struct statx st {};
    if (!entry.fd || ::statx(entry.fd.get(), "", AT_EMPTY_PATH, STATX_BASIC_STATS, &st) != 0)
        return path_error("open", path);
    entry.path = std::move(path);
    entry.mode = st.stx_mode;
    entry.owner = {st.stx_uid, st.stx_gid};
    entry.size = st.stx_size;
    entry.device = makedev(st.stx_dev_major, st.stx_dev_minor);
    entry.inode = st.stx_ino;
    entry.link_count = st.stx_nlink;
    // Clamp the time so that it fits in nanoseconds: the file's owner can set it to any value.
    constexpr int64_t kSecondsMax = INT64_MAX / kSecond - 1;
    entry.modified_ns =
        std::clamp<int64_t>(st.stx_mtime.tv_sec, -kSecondsMax, kSecondsMax) * kSecond + st.stx_mtime.tv_nsec;
    entry.is_mount = (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return entry;
}

// Resolves one path by opening one component at a time, without ever passing ".." to the kernel. openat2 is
// not used: containers' seccomp profiles block it, and it neither creates directories nor reports the
// resolved path.
class PathResolver {
 public:
    // With `create`, missing components become directories.
    PathResolver(const Directory& start, Links links, const Permissions* create = nullptr)
        : start_(start), root_(start.self()), links_(links), create_(create) {}

    Result<DirEntry> resolve(std::string_view path) {
        if (path.find('\0') != path.npos) return make_error(Code::InvalidArgument, "path has a NUL byte");
        if (path.size() >= PATH_MAX) return path_error("open a file in", root_.path, ENAMETOOLONG);
        requested_ = path;
        prepend(path);
        while (!pending_.empty()) {
            const std::string name = std::move(pending_.back());
            pending_.pop_back();
            DROVER_CHECK(step(name));
        }
        if (visited_.empty()) return pin_entry(root_.fd.get(), ".", root_.path);
        return std::move(visited_.back());
    }

 private:
    void prepend(std::string_view path) {
        auto names = split(path, '/');
        std::erase_if(names, [](const std::string& name) { return name.empty() || name == "."; });
        pending_.insert(pending_.end(), names.rbegin(), names.rend());
    }

    Status step(const std::string& name) {
        if (name == "..") {
            if (visited_.empty()) return escapes();
            visited_.pop_back();
            return {};
        }
        if (visited_.size() == kResolveDepthMax) {
            return make_error(Code::ResourceExhausted, "{:?} is more than {} directories deep", requested_,
                              kResolveDepthMax);
        }
        DROVER_TRY(auto entry, child(visited_.empty() ? root_ : visited_.back(), name));
        if (S_ISLNK(entry.mode) && links_ != Links::Refuse) return follow(entry);
        if (S_ISLNK(entry.mode) && !pending_.empty()) return link_refused(entry);
        if (entry.is_mount && links_ == Links::SameMount) return escapes();
        visited_.push_back(std::move(entry));
        return {};
    }

    Result<DirEntry> child(const DirEntry& dir, const std::string& name) const {
        const auto path = join_path(dir.path, name);
        DROVER_CHECK(start_.check_allowed(path));
        auto found = pin_entry(dir.fd.get(), name, path);
        if (found || create_ == nullptr || found.error().code() != Code::NotFound) return found;
        const bool created = ::mkdirat(dir.fd.get(), name.c_str(), 0700) == 0;
        if (!created && errno != EEXIST) return path_error("mkdir", path);
        DROVER_TRY(auto entry, pin_entry(dir.fd.get(), name, path));
        if (!created || !S_ISDIR(entry.mode)) return entry;
        DROVER_CHECK(entry.set_permissions(*create_));
        return pin_entry(dir.fd.get(), name, path);
    }

    Status follow(const DirEntry& link) {
        if (++followed_ > kResolveLinksMax) {
            return make_error(Code::PermissionDenied, "{:?} resolves through more than {} symbolic links",
                              requested_, kResolveLinksMax);
        }
        DROVER_TRY(auto target, link.link_target());
        if (target.starts_with('/')) {
            const auto prefix = join_path(root_.path, "");
            if (!(target + "/").starts_with(prefix)) return escapes();
            target.erase(0, prefix.size());
            visited_.clear();
        }
        prepend(target);
        return {};
    }

    Error escapes() const {
        return make_error(Code::PermissionDenied, "{:?} escapes its directory", requested_);
    }

    const Directory& start_;
    const DirEntry& root_;
    const Links links_;
    const Permissions* const create_;
    std::string_view requested_;
    std::vector<std::string> pending_;  // a stack: the next component is at the back
    std::vector<DirEntry> visited_;
    int followed_ = 0;
};

// A path split into its open parent directory and its last component, for the *at() system calls.
struct NameInParent {
    Directory parent;
    std::string name;

    int fd() const { return parent.self().fd.get(); }
    Error error(std::string_view action, int number = errno) const {
        return path_error(action, join_path(parent.path(), name), number);
    }
};

Result<NameInParent> resolve_parent(const Directory& root, std::string_view path) {
    while (path.ends_with('/')) path.remove_suffix(1);
    const size_t begin = path.rfind('/') + 1;
    const auto name = path.substr(begin);
    if (name.empty() || name == "." || name == ".." || name.find('\0') != name.npos)
        return make_error(Code::InvalidArgument, "{:?} does not name a file", path);
    DROVER_TRY(auto parent, root.subdir(path.substr(0, begin)));
    DROVER_CHECK(root.check_allowed(join_path(parent.path(), name)));
    return NameInParent{std::move(parent), std::string(name)};
}

Status unless_missing(Error error) {
    return error.code() == Code::NotFound ? Status() : Status(std::move(error));
}

bool change_owner(const UniqueFd& file, Owner to) {
    return ::fchownat(file.get(), "", to.uid, to.gid, AT_EMPTY_PATH) == 0 || errno == EPERM;
}

}  // namespace

std::string Directory::Entry::proc_path() const {
    return fmt::format("/proc/self/fd/{}", fd.get());
}

Result<UniqueFd> Directory::Entry::open(int flags) const {
    if (S_ISLNK(mode)) return link_refused(*this);
    if (!S_ISREG(mode)) return make_error(Code::InvalidArgument, "{:?} is not a regular file", path);
    // Without O_NONBLOCK, the file's owner could block this open() by holding a file lease (F_SETLEASE).
    UniqueFd file(::open(proc_path().c_str(), flags | O_NONBLOCK | O_CLOEXEC));
    if (!file) return path_error("open", path);
    return file;
}

Result<std::string> Directory::Entry::link_target() const {
    char target[PATH_MAX];
    const auto length = ::readlinkat(fd.get(), "", target, sizeof target);
    if (length < 0) return path_error("readlink", path);
    return std::string(target, static_cast<size_t>(length));
}

Status Directory::Entry::set_owner(Owner to) const {
    if (!change_owner(fd, to)) return path_error("chown", path);
    return {};
}

Status Directory::Entry::set_mode(mode_t to) const {
    if (!S_ISLNK(mode) && ::chmod(proc_path().c_str(), to) != 0) return path_error("chmod", path);
    return {};
}

Status Directory::Entry::set_permissions(const Permissions& to) const {
    if (to.owner) DROVER_CHECK(set_owner(*to.owner));
    return set_mode(to.mode);
}

Result<Directory> Directory::open(const std::string& path) {
    DROVER_TRY(auto entry, pin_entry(AT_FDCWD, path, path));
    return from(std::move(entry));
}

Result<Directory> Directory::from(Entry entry) {
    if (S_ISLNK(entry.mode)) return link_refused(entry);
    if (!S_ISDIR(entry.mode)) return path_error("open", entry.path, ENOTDIR);
    return Directory(std::move(entry));
}

Result<Directory> Directory::descend(Entry entry) const {
    DROVER_TRY(auto dir, from(std::move(entry)));
    dir.excluded_ = excluded_;
    return dir;
}

void Directory::exclude(std::string_view path) {
    excluded_ = join_path(self_.path, path);
}

Status Directory::check_allowed(const std::string& full_path) const {
    if (full_path != excluded_) return {};
    return make_error(Code::PermissionDenied, "{:?} is reserved; choose another path", full_path);
}

Result<DirEntry> Directory::find(std::string_view path, Links links) const {
    return PathResolver(*this, links).resolve(path);
}

Result<Directory> Directory::subdir(std::string_view path, Links links) const {
    DROVER_TRY(auto entry, find(path, links));
    return descend(std::move(entry));
}

Result<Directory> Directory::ensure_dir(std::string_view path, const Permissions& permissions,
                                        Links links) const {
    DROVER_TRY(auto entry, PathResolver(*this, links, &permissions).resolve(path));
    return descend(std::move(entry));
}

Result<std::vector<std::string>> Directory::list() const {
    return with_path_of(self_, list_dir(self_.proc_path()));
}

Result<UniqueFd> Directory::open_file(std::string_view path, int flags, Links links) const {
    DROVER_TRY(const auto entry, find(path, links));
    return entry.open(flags);
}

Result<std::string> Directory::Entry::read(uint64_t bytes_max) const {
    // Opening the file checks that it is a regular file. Keeping it open prevents its owner from taking a
    // write lease, which would block read_file() when that opens it again.
    DROVER_TRY(const auto held, open(O_RDONLY));
    return with_path_of(*this, read_file(proc_path(), bytes_max));
}

Result<std::string> Directory::read(std::string_view path, uint64_t bytes_max, Links links) const {
    DROVER_TRY(const auto entry, find(path, links));
    return entry.read(bytes_max);
}

Result<UniqueFd> Directory::create(std::string_view path, const Permissions& permissions) const {
    DROVER_TRY(const auto at, resolve_parent(*this, path));
    UniqueFd file(::openat(at.fd(), at.name.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file) return at.error("create");
    if (permissions.owner && !change_owner(file, *permissions.owner)) return at.error("chown");
    if (::fchmod(file.get(), permissions.mode) != 0) return at.error("chmod");
    return file;
}

Status Directory::write(std::string_view path, std::string_view bytes, const Permissions& permissions) const {
    DROVER_TRY(const auto at, resolve_parent(*this, path));
    const auto temporary = fmt::format(".{}.drover", at.name.substr(0, 200));
    ::unlinkat(at.fd(), temporary.c_str(), 0);  // a crash may have left the temporary file
    auto written = [&]() -> Status {
        DROVER_TRY(const auto file, at.parent.create(temporary, permissions));
        DROVER_CHECK(write_all(file.get(), bytes).context(path));
        if (::fsync(file.get()) != 0) return at.error("sync");
        if (::renameat(at.fd(), temporary.c_str(), at.fd(), at.name.c_str()) != 0) return at.error("replace");
        return {};
    }();
    if (!written) ::unlinkat(at.fd(), temporary.c_str(), 0);
    return written;
}

Status Directory::symlink(const std::string& target, std::string_view path) const {
    DROVER_TRY(const auto at, resolve_parent(*this, path));
    if (::symlinkat(target.c_str(), at.fd(), at.name.c_str()) != 0) return at.error("create the link");
    return {};
}

Status Directory::hard_link(std::string_view path, const Directory& to, std::string_view new_path) const {
    DROVER_TRY(const auto source, resolve_parent(*this, path));
    DROVER_TRY(const auto target, resolve_parent(to, new_path));
    if (::linkat(source.fd(), source.name.c_str(), target.fd(), target.name.c_str(), 0) != 0)
        return target.error("create the hard link");
    return {};
}

Status Directory::rename(std::string_view path, const Directory& to, std::string_view new_path) const {
    DROVER_TRY(const auto source, resolve_parent(*this, path));
    DROVER_TRY(const auto target, resolve_parent(to, new_path));
    if (::renameat(source.fd(), source.name.c_str(), target.fd(), target.name.c_str()) != 0)
        return target.error("rename to");
    return {};
}

Status Directory::remove(std::string_view path) const {
    const auto at = resolve_parent(*this, path);
    if (!at) return unless_missing(at.error());
    if (::unlinkat(at->fd(), at->name.c_str(), 0) != 0) return unless_missing(at->error("remove"));
    return {};
}

Status Directory::remove_empty(std::string_view path) const {
    const auto at = resolve_parent(*this, path);
    if (!at) return unless_missing(at.error());
    if (::unlinkat(at->fd(), at->name.c_str(), AT_REMOVEDIR) == 0) return {};
    return errno == ENOTDIR ? remove(path) : unless_missing(at->error("remove"));
}

Status Directory::remove_all(std::string_view path) const {
    const auto at = resolve_parent(*this, path);
    if (!at) return unless_missing(at.error());
    if (const auto top = at->parent.find(at->name); top && top->is_mount) return at->error("remove", EBUSY);
    const Entry& parent = at->parent.self();
    return with_path_of(parent, remove_tree(join_path(parent.proc_path(), at->name)));
}

Status Directory::sync_file_system() const {
    const UniqueFd dir(::openat(self_.fd.get(), ".", O_RDONLY | O_CLOEXEC));
    if (!dir || ::syncfs(dir.get()) != 0) return path_error("sync", path());
    return {};
}

}  // namespace drover
