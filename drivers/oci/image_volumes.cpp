// SPDX-License-Identifier: Apache-2.0
#include "drivers/oci/image_volumes.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <map>

#include "base/disk_space.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/strings.h"
#include "drivers/container/container_spec.h"

namespace drover::drivers::oci {
namespace {

constexpr size_t kNamedVolumesMax = 1024;  // per namespace
constexpr size_t kVolumeDepthMax = 256;
constexpr size_t kTrackedLinksMax = 100'000;  // further hard links become separate files
constexpr off_t kCopyChunkBytes = 16 << 20;
constexpr uint64_t kUncheckedCopyBytes = 64U << 20U;
constexpr uint64_t kCopiedEntryBytes = 4096;

// Copies file capabilities and user attributes, the only ones that unpacked images have.
Status copy_xattrs(const Directory::Entry& from, const Directory::Entry& to) {
    const ssize_t length = ::listxattr(from.proc_path().c_str(), nullptr, 0);
    if (length == 0 || (length < 0 && errno == ENOTSUP)) return {};
    std::string names(XATTR_LIST_MAX, '\0'), value(XATTR_SIZE_MAX, '\0');
    const ssize_t listed = ::listxattr(from.proc_path().c_str(), names.data(), names.size());
    if (listed < 0) return Error::from_errno("list the attributes of " + from.path);
    names.resize(static_cast<size_t>(listed));
    for (const std::string& name : split(names, '\0')) {
        if (name != "security.capability" && !name.starts_with("user.")) continue;
        const ssize_t size = ::getxattr(from.proc_path().c_str(), name.c_str(), value.data(), value.size());
        if (size < 0 ||
            ::setxattr(to.proc_path().c_str(), name.c_str(), value.data(), static_cast<size_t>(size), 0) != 0)
            return Error::from_errno(fmt::format("copy the attribute {:?} of {}", name, from.path));
    }
    return {};
}

Status copy_metadata(const Directory::Entry& from, const Directory::Entry& to) {
    // First, because a change of owner clears setuid bits and file capabilities.
    DROVER_CHECK(to.set_permissions({from.mode & 07777, from.owner}));
    if (S_ISREG(from.mode) || S_ISDIR(from.mode)) DROVER_CHECK(copy_xattrs(from, to));
    struct stat info {};
    if (::fstat(from.fd.get(), &info) != 0) return Error::from_errno("stat " + from.path);
    const timespec times[] = {info.st_atim, info.st_mtim};
    // This path names a symlink itself, not its target.
    if (::utimensat(AT_FDCWD, to.proc_path().c_str(), times, 0) != 0)
        return Error::from_errno("set the times of " + to.path);
    return {};
}

class TreeCopy {
 public:
    TreeCopy(const Directory& top, const VolumeStore& store) : top_(top), store_(store) {}

    // `prefix` is the path of `to` below the top.
    Status copy_directory(const Directory& from, const Directory& to, const std::string& prefix = "",
                          size_t depth = 0) {
        if (depth > kVolumeDepthMax)
            return make_error(Code::ResourceExhausted, "the directory is more than {} levels deep",
                              kVolumeDepthMax);
        DROVER_TRY(const auto names, from.list());
        for (const std::string& name : names) {
            DROVER_CHECK(may_write(kCopiedEntryBytes));
            DROVER_TRY(auto entry, from.find(name));
            if (!S_ISDIR(entry.mode)) {
                DROVER_CHECK(copy_file(entry, to, name, prefix + name));
                continue;
            }
            DROVER_TRY(const auto source, Directory::from(std::move(entry)));
            DROVER_TRY(const auto copy, to.ensure_dir(name, {0700}));
            DROVER_CHECK(copy_directory(source, copy, prefix + name + "/", depth + 1));
        }
        return copy_metadata(from.self(), to.self());
    }

 private:
    Status may_write(uint64_t bytes) const {
        if (store_.cancelled()) return make_error(Code::Cancelled, "cancelled, because the task is stopping");
        return store_.budget->spend(bytes, top_.path());
    }

    Status copy_file(const Directory::Entry& file, const Directory& to, const std::string& name,
                     const std::string& path) {
        if (S_ISREG(file.mode)) {
            const std::pair id(file.device, file.inode);
            if (const auto first = links_.find(id); first != links_.end())
                return top_.hard_link(first->second, to, name);
            if (file.link_count > 1 && links_.size() < kTrackedLinksMax && path.size() < PATH_MAX)
                links_.emplace(id, path);
            DROVER_TRY(const auto out, to.create(name, {}));
            DROVER_CHECK(copy_data(file, out));
        } else if (S_ISLNK(file.mode)) {
            DROVER_TRY(const auto target, file.link_target());
            DROVER_CHECK(to.symlink(target, name));
        } else if (!S_ISFIFO(file.mode)) {
            return {};  // devices come from the runtime
            // trusted path: a single name in a directory descriptor
        } else if (::mkfifoat(to.self().fd.get(), name.c_str(), 0600) != 0) {
            return Error::from_errno("create the FIFO " + path);
        }
        DROVER_TRY(const auto copy, to.find(name));
        return copy_metadata(file, copy);
    }

    // Keeps holes.
    Status copy_data(const Directory::Entry& file, const UniqueFd& out) const {
        DROVER_TRY(const auto in, file.open(O_RDONLY));
        const auto failed = [&] { return Error::from_errno("copy " + file.path); };
        for (off_t at = 0; (at = ::lseek(in.get(), at, SEEK_DATA)) >= 0;) {
            const off_t end = ::lseek(in.get(), at, SEEK_HOLE);
            if (end < 0 || ::lseek(out.get(), at, SEEK_SET) < 0) return failed();
            const auto count = static_cast<size_t>(std::min(end - at, kCopyChunkBytes));
            DROVER_CHECK(may_write(count));
            const ssize_t sent = ::sendfile(out.get(), in.get(), &at, count);
            if (sent < 0 && errno != EINTR) return failed();
            if (sent == 0) return make_error(Code::DataLoss, "copy {}: the file ends early", file.path);
        }
        if (errno != ENXIO || ::ftruncate(out.get(), static_cast<off_t>(file.size)) != 0) return failed();
        return {};
    }

    const Directory& top_;
    const VolumeStore& store_;
    std::map<std::pair<uint64_t, uint64_t>, std::string> links_;  // first copies, by device and inode
};

Result<UniqueFd> lock_directory(const Directory& dir) {
    UniqueFd lock(::open(dir.self().proc_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    while (!lock || ::flock(lock.get(), LOCK_EX) != 0)
        if (!lock || errno != EINTR) return Error::from_errno("lock " + dir.path());
    return lock;
}

Status check_volume_capacity(const Directory& volumes) {
    DROVER_TRY(const auto names, volumes.list());
    if (names.size() >= kNamedVolumesMax)
        return make_error(Code::ResourceExhausted,
                          "a namespace can have at most {} volumes on a node; delete unused ones in {}",
                          kNamedVolumesMax, volumes.path());
    if (is_disk_nearly_full(volumes.path()))
        return Error(Code::ResourceExhausted, fmt::format("the disk of {} is nearly full", volumes.path()),
                     Retry::Yes);
    return {};
}

// Moves a complete copy into the volume. The volume is not replaced, because a running task may have it
// mounted.
Status move_into_volume(const Directory& volumes, const std::string& copy_name, const Directory& volume) {
    DROVER_TRY(const auto copy, volumes.subdir(copy_name));
    DROVER_TRY(const auto names, copy.list());
    DROVER_CHECK(copy_metadata(copy.self(), volume.self()));
    for (const std::string& name : names)
        if (!volume.exists(name)) DROVER_CHECK(copy.rename(name, volume, name));
    return volumes.remove_all(copy_name);
}

}  // namespace

Status CopyBudget::spend(uint64_t bytes, const std::string& path) {
    spent_ += bytes;
    if (spent_ <= kUncheckedCopyBytes) return {};
    if (image_bytes_ == 0)
        for (const std::string& layer : layers_) image_bytes_ += tree_disk_bytes(layer);
    if (spent_ > kUncheckedCopyBytes + 2 * image_bytes_)
        return invalid(
            "the volumes overlap, and their copies would take more than twice the size of the image");
    if (is_disk_nearly_full(path)) return Error::from_errno("copy to " + path, ENOSPC);
    return {};
}

Result<std::string> VolumeStore::create_anonymous(const std::string& dir, const std::string& name,
                                                  const std::optional<Directory>& content) const {
    DROVER_TRY(const auto parent, Directory::open(dir));
    DROVER_CHECK(parent.remove_all(name));
    DROVER_TRY(const auto volume, parent.ensure_dir(name, {0755}));
    if (!content) return join_path(dir, name);
    if (auto copied = TreeCopy(volume, *this).copy_directory(*content, volume); !copied) {
        static_cast<void>(parent.remove_all(name));  // frees the space; the next call tries again
        return std::move(copied).error();
    }
    return join_path(dir, name);
}

Result<std::string> VolumeStore::open_named(const std::string& job_namespace, const std::string& name,
                                            const std::optional<Directory>& content) const {
    DROVER_CHECK(check_volume_name(name));
    const std::string owner = job_namespace.empty() ? "default" : job_namespace;
    if (owner.starts_with('.') || owner.find('/') != std::string::npos)
        return invalid(fmt::format("namespace: expected a plain name, found {:?}", owner));
    const std::string dir = join_path(named_dir, owner);
    DROVER_CHECK(make_dirs(dir, 0700));  // trusted path: driver state
    DROVER_TRY(const auto volumes, Directory::open(dir));
    DROVER_TRY(const auto lock, lock_directory(volumes));

    // No volume's name begins with a dot.
    const std::string partial = ".partial", complete = ".complete-" + name;
    if (!volumes.exists(name)) {
        DROVER_CHECK(volumes.remove_all(complete));
        DROVER_CHECK(check_volume_capacity(volumes));
    }
    DROVER_TRY(const auto volume, volumes.ensure_dir(name, {0755}));
    const auto is_empty = [](const Directory& one) {
        const auto names = one.list();
        return names && names->empty();
    };
    if (content && !volumes.exists(complete) && is_empty(volume)) {
        DROVER_CHECK(create_anonymous(dir, partial, content));
        if (!is_empty(*content)) DROVER_CHECK(volumes.sync_file_system());
        DROVER_CHECK(volumes.rename(partial, volumes, complete));
    }
    if (volumes.exists(complete)) DROVER_CHECK(move_into_volume(volumes, complete, volume));
    return join_path(dir, name);
}

}  // namespace drover::drivers::oci
