// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/disk.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>

#include "agent/allocdir/tree_walk.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kDiskChunkBytes = 256 << 10;
constexpr size_t kDiskBlockBytes = 4096;
// Limits the memory for tracking hard links within one directory of the ephemeral disk, such as alloc/data.
// Links that cannot be tracked within the limit are sent as copies of the file.
constexpr size_t kLinkNameBytesMax = 32 << 20;

using Archive = std::unique_ptr<archive, int (*)(archive*)>;
using ArchiveEntry = std::unique_ptr<archive_entry, void (*)(archive_entry*)>;

Error archive_error(archive* of, std::string_view what) {
    const char* text = archive_error_string(of);
    return make_error(Code::DataLoss, "{}: {}", what, text ? text : "failed");
}

// Opens one of the disk's directories. Returns nullopt if it is missing, or if a task has replaced it with a
// link or a file.
Result<std::optional<Directory>> open_disk_part(const Directory& root, const std::string& part) {
    auto dir = root.subdir(part);
    if (dir) return std::optional(std::move(*dir));
    const int number = dir.error().system_errno();
    if (number == 0 || number == ENOENT || number == ENOTDIR) return std::optional<Directory>();
    return std::move(dir).error();
}

class Packer {
 public:
    Packer(Directory root, DiskParts parts, bool hard_links)
        : root_(std::move(root)), hard_links_(hard_links), left_(std::move(parts)) {}
    // Marks the archive as failed, so that libarchive does not pad an unfinished file when it is freed.
    ~Packer() { archive_write_fail(tar_.get()); }

    Status open() {
        archive_write_set_format_gnutar(tar_.get());  // stores names as raw bytes, whatever the locale
        archive_write_set_bytes_per_block(tar_.get(), 0);
        const auto keep = [](archive*, void* out, const void* bytes, size_t size) {
            static_cast<std::string*>(out)->append(static_cast<const char*>(bytes), size);
            return static_cast<la_ssize_t>(size);
        };
        if (archive_write_open(tar_.get(), &out_, nullptr, keep, nullptr) != ARCHIVE_OK)
            return archive_error(tar_.get(), "begin an archive");
        return {};
    }

    Result<std::string> next() {
        while (out_.size() < kDiskChunkBytes && !closed_)
            DROVER_CHECK(unread_ > 0 ? add_bytes() : add_entry());
        return std::exchange(out_, {});
    }

 private:
    using Inode = std::pair<uint64_t, uint64_t>;

    Status add_entry() {
        DROVER_TRY(const auto file, walk_.next());
        return file ? add_header(*file) : open_part();
    }

    Status add_header(const Directory::Entry& file) {
        if (!S_ISDIR(file.mode) && !S_ISREG(file.mode) && !S_ISLNK(file.mode)) return {};
        const std::string name = part_ + file.path.substr(part_path_size_);
        const ArchiveEntry entry(archive_entry_new(), archive_entry_free);
        archive_entry_copy_pathname(entry.get(), name.c_str());
        archive_entry_set_mode(entry.get(), file.mode);
        archive_entry_set_uid(entry.get(), file.owner.uid);
        archive_entry_set_gid(entry.get(), file.owner.gid);
        archive_entry_set_mtime(entry.get(), file.modified_ns / kSecond, 0);
        if (S_ISLNK(file.mode)) {
            DROVER_TRY(const auto target, file.link_target());
            archive_entry_copy_symlink(entry.get(), target.c_str());
        } else if (S_ISREG(file.mode)) {
            DROVER_TRY(file_, file.open(O_RDONLY));
            archive_entry_set_size(entry.get(), static_cast<int64_t>(file.size));
            if (hard_links_ && file.link_count > 1)
                link_to_first_name(entry.get(), {file.device, file.inode}, name);
            unread_ = static_cast<size_t>(archive_entry_size(entry.get()));
        }
        if (archive_write_header(tar_.get(), entry.get()) < ARCHIVE_WARN)
            return archive_error(tar_.get(), name);
        return {};
    }

    void link_to_first_name(archive_entry* entry, Inode inode, const std::string& name) {
        if (const auto first = first_names_.find(inode); first != first_names_.end()) {
            archive_entry_copy_hardlink(entry, first->second.c_str());
            archive_entry_set_size(entry, 0);
        } else if (name_bytes_ < kLinkNameBytesMax) {
            first_names_.emplace(inode, name);
            name_bytes_ += name.size();
        }
    }

    Status open_part() {
        // Forget the hard link targets seen so far. A link must not refer to a file in another part of the
        // disk (such as another task's local/), because the receiver may skip that part.
        first_names_.clear();
        name_bytes_ = 0;
        if (left_.empty()) {
            closed_ = true;
            return archive_write_close(tar_.get()) == ARCHIVE_OK
                       ? Status()
                       : archive_error(tar_.get(), "end the archive");
        }
        part_ = std::move(left_.back());
        left_.pop_back();
        DROVER_TRY(auto dir, open_disk_part(root_, part_));
        if (!dir) return {};
        part_path_size_ = dir->path().size();
        DROVER_CHECK(add_header(dir->self()));
        return walk_.enter(std::move(*dir));
    }

    Status add_bytes() {
        buffer_.resize(std::min(kDiskChunkBytes, unread_));
        const auto got = ::read(file_.get(), buffer_.data(), buffer_.size());
        if (got < 0) return Error::from_errno("read a file in " + part_);
        if (got == 0) return make_error(Code::Aborted, "a file in {} shrank while it was being sent", part_);
        unread_ -= static_cast<size_t>(got);
        if (archive_write_data(tar_.get(), buffer_.data(), static_cast<size_t>(got)) < 0)
            return archive_error(tar_.get(), "pack a file");
        return {};
    }

    const Directory root_;
    const bool hard_links_;
    DiskParts left_;
    std::map<Inode, std::string> first_names_;
    size_t name_bytes_ = 0;
    std::string out_, buffer_;
    const Archive tar_{archive_write_new(), archive_write_free};
    std::string part_;
    size_t part_path_size_ = 0;
    TreeWalk walk_;
    UniqueFd file_;
    size_t unread_ = 0;  // bytes left in file_
    bool closed_ = false;
};

// Opens the parent directory of the path `names`, creating it if necessary.
Result<Directory> enter_parent(const Directory& root, std::vector<std::string> names) {
    if (names.empty() ||
        std::ranges::any_of(names, [](const auto& name) { return name.empty() || name == ".."; }))
        return make_error(Code::InvalidArgument, "{:?} is not a path inside the disk", join(names, "/"));
    names.pop_back();
    return root.ensure_dir(join(names, "/"), {0700});
}

// Writes the current entry's data, and seeks over blocks of zeros.
Status unpack_sparse(archive* tar, int file, const std::string& path) {
    static constexpr char kZeros[kDiskBlockBytes] = {};
    char buffer[kDiskBlockBytes];
    for (off_t size = 0;;) {
        const auto got = archive_read_data(tar, buffer, sizeof buffer);
        if (got < 0) return archive_error(tar, path);
        if (got == 0) return ::ftruncate(file, size) == 0 ? Status() : Error::from_errno("resize " + path);
        size += got;
        const std::string_view block(buffer, static_cast<size_t>(got));
        if (block != std::string_view(kZeros, block.size())) {
            DROVER_CHECK(write_all(file, block).context(path));
        } else if (::lseek(file, size, SEEK_SET) < 0) {
            return Error::from_errno("seek in " + path);
        }
    }
}

Status unpack_entry(archive* tar, archive_entry* entry, const Directory& root, const std::string& path) {
    const auto names = split(path, '/');
    DROVER_TRY(const auto dir, enter_parent(root, names));
    const auto& name = names.back();
    if (const char* first = archive_entry_hardlink(entry)) return root.hard_link(first, dir, name);
    const auto kind = archive_entry_filetype(entry);
    if (kind == AE_IFLNK) {
        const char* target = archive_entry_symlink(entry);
        DROVER_CHECK(dir.symlink(target ? target : "", name));
    } else if (kind == AE_IFDIR) {
        DROVER_CHECK(dir.ensure_dir(name, {0700}));
    } else if (kind == AE_IFREG) {
        DROVER_TRY(const auto file, dir.create(name, {0600}));
        DROVER_CHECK(unpack_sparse(tar, file.get(), path));
    } else {
        return {};
    }
    DROVER_TRY(const auto made, dir.find(name));
    DROVER_CHECK(made.set_owner(
        {static_cast<uid_t>(archive_entry_uid(entry)), static_cast<gid_t>(archive_entry_gid(entry))}));
    if (kind == AE_IFLNK) return {};
    const timespec times[] = {{0, UTIME_OMIT}, {archive_entry_mtime(entry), 0}};
    // Clear setuid and setgid, so that the sending node cannot plant privileged programs here. Directories
    // keep setgid, which is harmless.
    const mode_t allowed = kind == AE_IFDIR ? 03777 : 01777;
    DROVER_CHECK(made.set_mode(archive_entry_perm(entry) & allowed));
    if (::utimensat(AT_FDCWD, made.proc_path().c_str(), times, 0) != 0)
        return Error::from_errno("set the time of " + path);
    return {};
}

}  // namespace

DiskParts disk_parts(const std::vector<std::string>& tasks) {
    DiskParts parts = {"alloc/data"};
    for (const auto& task : tasks) parts.push_back(task + "/local");
    return parts;
}

bool disk_has_data(const Directory& alloc_dir, const DiskParts& parts) {
    return std::ranges::any_of(parts, [&](const std::string& part) {
        const auto dir = alloc_dir.subdir(part);
        if (!dir) return false;
        const auto names = dir->list();
        return !names || !names->empty();
    });
}

Status move_disk(const Directory& from, const Directory& to, const DiskParts& parts) {
    for (const auto& part : parts) {
        DROVER_TRY(const auto source, open_disk_part(from, part));
        if (!source) continue;
        DROVER_CHECK(enter_parent(to, split(part, '/')));
        DROVER_CHECK(to.remove_all(part));
        DROVER_CHECK(from.rename(part, to, part));
    }
    return {};
}

Result<DiskChunks> pack_disk(Directory alloc_dir, DiskParts parts, bool hard_links) {
    auto packer = std::make_shared<Packer>(std::move(alloc_dir), std::move(parts), hard_links);
    DROVER_CHECK(packer->open());
    return DiskChunks([packer] { return packer->next(); });
}

Result<uint64_t> unpack_disk(const DiskChunks& chunks, const Directory& dir, const DiskParts& parts) {
    struct Source {
        const DiskChunks& chunks;
        std::string chunk;
    } source{chunks, {}};
    const auto read = [](archive* tar, void* from, const void** bytes) -> la_ssize_t {
        auto& self = *static_cast<Source*>(from);
        auto more = self.chunks();
        if (!more) return archive_set_error(tar, EIO, "%s", more.error().message().c_str()), -1;
        self.chunk = std::move(*more);
        *bytes = self.chunk.data();
        return std::ssize(self.chunk);
    };
    const Archive tar(archive_read_new(), archive_read_free);
    archive_read_support_format_tar(tar.get());
    if (archive_read_open(tar.get(), &source, nullptr, read, nullptr) != ARCHIVE_OK)
        return archive_error(tar.get(), "read the archive");
    uint64_t bytes = 0;
    for (archive_entry* entry = nullptr;;) {
        const int got = archive_read_next_header(tar.get(), &entry);
        if (got == ARCHIVE_EOF) return bytes;
        if (got != ARCHIVE_OK && got != ARCHIVE_WARN) return archive_error(tar.get(), "read the archive");
        std::string path = archive_entry_pathname(entry) ? archive_entry_pathname(entry) : "";
        if (path.ends_with('/')) path.pop_back();
        if (std::ranges::none_of(parts,
                                 [&](const auto& part) { return (path + "/").starts_with(part + "/"); }))
            continue;
        DROVER_CHECK(unpack_entry(tar.get(), entry, dir, path));
        bytes += static_cast<uint64_t>(archive_entry_size(entry));
    }
}

}  // namespace drover::agent
