// SPDX-License-Identifier: Apache-2.0
#include "agent/volumes/disk.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kDiskPieceBytes = 256 << 10;
constexpr size_t kDiskBlockBytes = 4096;
constexpr size_t kLinkNameBytesMax = 32 << 20;  // remembered per part; further files are sent as copies

using Archive = std::unique_ptr<archive, int (*)(archive*)>;
using ArchiveEntry = std::unique_ptr<archive_entry, void (*)(archive_entry*)>;

Error archive_error(archive* of, std::string_view what) {
    const char* text = archive_error_string(of);
    return make_error(Code::DataLoss, "{}: {}", what, text ? text : "failed");
}

bool is_real_directory(const std::string& path) {
    struct stat found {};
    return ::lstat(path.c_str(), &found) == 0 && S_ISDIR(found.st_mode);
}

class Packer {
 public:
    Packer(std::string root, DiskParts parts, bool hard_links)
        : root_(std::move(root)), hard_links_(hard_links), left_(std::move(parts)) {}
    ~Packer() { archive_write_fail(tar_.get()); }  // else it would pad the file that it is in the middle of

    Status open() {
        archive_write_set_format_gnutar(tar_.get());  // names stay bytes, whatever the locale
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
        while (out_.size() < kDiskPieceBytes && !closed_) DROVER_CHECK(in_file_ ? add_bytes() : add_entry());
        return std::exchange(out_, {});
    }

 private:
    Status add_entry() {
        if (!disk_) return open_part();
        const ArchiveEntry entry(archive_entry_new(), archive_entry_free);
        const int read = archive_read_next_header2(disk_.get(), entry.get());
        if (read == ARCHIVE_EOF) {
            disk_.reset();
            return {};
        }
        if (read < ARCHIVE_WARN) return archive_error(disk_.get(), "read the disk");
        archive_read_disk_descend(disk_.get());
        const auto kind = archive_entry_filetype(entry.get());
        if (kind != AE_IFDIR && kind != AE_IFREG && kind != AE_IFLNK) return {};
        const std::string name = std::string(archive_entry_pathname(entry.get())).substr(root_.size() + 1);
        archive_entry_copy_pathname(entry.get(), name.c_str());
        if (hard_links_ && kind == AE_IFREG && archive_entry_nlink(entry.get()) > 1)
            link_to_first_name(entry.get(), name);
        if (archive_write_header(tar_.get(), entry.get()) < ARCHIVE_WARN)
            return archive_error(tar_.get(), name);
        in_file_ = kind == AE_IFREG && archive_entry_size(entry.get()) > 0;
        return {};
    }

    void link_to_first_name(archive_entry* entry, const std::string& name) {
        const Inode inode{archive_entry_dev(entry), archive_entry_ino64(entry)};
        if (const auto first = first_names_.find(inode); first != first_names_.end()) {
            archive_entry_copy_hardlink(entry, first->second.c_str());
            archive_entry_set_size(entry, 0);
        } else if (name_bytes_ < kLinkNameBytesMax) {
            first_names_.emplace(inode, name);
            name_bytes_ += name.size();
        }
    }

    Status open_part() {
        first_names_.clear();  // the receiver may skip a part, so no link leads into another
        name_bytes_ = 0;
        if (left_.empty()) {
            closed_ = true;
            return archive_write_close(tar_.get()) == ARCHIVE_OK
                       ? Status()
                       : archive_error(tar_.get(), "end the archive");
        }
        const auto path = root_ + "/" + left_.back();
        left_.pop_back();
        if (!is_real_directory(path)) return {};
        disk_.reset(archive_read_disk_new());
        archive_read_disk_set_symlink_physical(disk_.get());
        archive_read_disk_set_behavior(disk_.get(), ARCHIVE_READDISK_NO_TRAVERSE_MOUNTS |
                                                        ARCHIVE_READDISK_NO_XATTR | ARCHIVE_READDISK_NO_ACL |
                                                        ARCHIVE_READDISK_NO_FFLAGS |
                                                        ARCHIVE_READDISK_NO_SPARSE);
        return archive_read_disk_open(disk_.get(), path.c_str()) == ARCHIVE_OK
                   ? Status()
                   : archive_error(disk_.get(), path);
    }

    Status add_bytes() {
        buffer_.resize(kDiskPieceBytes);
        const auto got = archive_read_data(disk_.get(), buffer_.data(), buffer_.size());
        if (got < 0) return archive_error(disk_.get(), "read a file");
        in_file_ = got > 0;
        if (got > 0 && archive_write_data(tar_.get(), buffer_.data(), static_cast<size_t>(got)) < 0)
            return archive_error(tar_.get(), "pack a file");
        return {};
    }

    using Inode = std::pair<dev_t, int64_t>;

    const std::string root_;
    const bool hard_links_;
    DiskParts left_;
    std::map<Inode, std::string> first_names_;
    size_t name_bytes_ = 0;
    std::string out_, buffer_;
    const Archive tar_{archive_write_new(), archive_write_free};
    Archive disk_{nullptr, archive_read_free};
    bool in_file_ = false, closed_ = false;
};

// The directory that holds the last of the names; missing ones are made.
Result<UniqueFd> enter_parent(const std::string& root, const std::vector<std::string>& names) {
    if (names.empty() ||
        std::ranges::any_of(names, [](const auto& name) { return name.empty() || name == ".."; }))
        return make_error(Code::InvalidArgument, "{:?} is no path inside the disk", join(names, "/"));
    UniqueFd dir(::open(root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    for (size_t i = 0; dir && i + 1 < names.size(); ++i) {
        ::mkdirat(dir.get(), names[i].c_str(), 0700);  // opening it tells what came of that
        dir =
            UniqueFd(::openat(dir.get(), names[i].c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    if (!dir) return Error::from_errno("enter the directory of " + join(names, "/"));
    return dir;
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

Status unpack_entry(archive* tar, archive_entry* entry, const std::string& root, const std::string& path) {
    const auto names = split(path, '/');
    DROVER_TRY(const UniqueFd dir, enter_parent(root, names));
    const char* name = names.back().c_str();
    if (const char* first = archive_entry_hardlink(entry)) {
        const auto first_names = split(first, '/');
        DROVER_TRY(const UniqueFd first_dir, enter_parent(root, first_names));
        if (::linkat(first_dir.get(), first_names.back().c_str(), dir.get(), name, 0) != 0)
            return Error::from_errno("make the hard link " + path);
        return {};
    }
    const auto kind = archive_entry_filetype(entry);
    UniqueFd made;
    if (kind == AE_IFLNK) {
        const char* target = archive_entry_symlink(entry);
        if (::symlinkat(target ? target : "", dir.get(), name) != 0)
            return Error::from_errno("make the link " + path);
    } else if (kind == AE_IFDIR || kind == AE_IFREG) {
        if (kind == AE_IFDIR) ::mkdirat(dir.get(), name, 0700);
        const int how = kind == AE_IFDIR ? O_RDONLY | O_DIRECTORY : O_WRONLY | O_CREAT | O_EXCL;
        made = UniqueFd(::openat(dir.get(), name, how | O_NOFOLLOW | O_CLOEXEC, 0600));
        if (!made) return Error::from_errno("make " + path);
        if (kind == AE_IFREG) DROVER_CHECK(unpack_sparse(tar, made.get(), path));
    } else {
        return {};
    }
    if (::fchownat(dir.get(), name, static_cast<uid_t>(archive_entry_uid(entry)),
                   static_cast<gid_t>(archive_entry_gid(entry)), AT_SYMLINK_NOFOLLOW) != 0 &&
        errno != EPERM)
        return Error::from_errno("chown " + path);
    if (!made) return {};
    const timespec times[] = {{0, UTIME_OMIT}, {archive_entry_mtime(entry), 0}};
    // Another node must not create setuid or setgid programs here. Setgid on a directory is harmless.
    const mode_t allowed = kind == AE_IFDIR ? 03777 : 01777;
    if (::fchmod(made.get(), archive_entry_perm(entry) & allowed) != 0 || ::futimens(made.get(), times) != 0)
        return Error::from_errno("set mode and time of " + path);
    return {};
}

}  // namespace

DiskParts disk_parts(const std::vector<std::string>& tasks) {
    DiskParts parts = {"alloc/data"};
    for (const auto& task : tasks) parts.push_back(task + "/local");
    return parts;
}

bool disk_has_data(const std::string& alloc_dir, const DiskParts& parts) {
    return std::ranges::any_of(parts, [&](const std::string& part) {
        const auto path = join_path(alloc_dir, part);
        if (!is_real_directory(path)) return false;
        const auto names = list_dir(path);
        return !names || !names->empty();
    });
}

Status move_disk(const std::string& from, const std::string& to, const DiskParts& parts) {
    for (const auto& part : parts) {
        const auto source = join_path(from, part), target = join_path(to, part);
        if (!is_real_directory(source)) continue;
        DROVER_CHECK(make_dirs(target.substr(0, target.rfind('/')), 0700));
        DROVER_CHECK(remove_tree(target));
        if (::rename(source.c_str(), target.c_str()) != 0) return Error::from_errno("move " + part);
    }
    return {};
}

Result<DiskPieces> pack_disk(const std::string& alloc_dir, DiskParts parts, bool hard_links) {
    auto packer = std::make_shared<Packer>(alloc_dir, std::move(parts), hard_links);
    DROVER_CHECK(packer->open());
    return DiskPieces([packer] { return packer->next(); });
}

Result<uint64_t> unpack_disk(const DiskPieces& pieces, const std::string& dir, const DiskParts& parts) {
    struct Source {
        const DiskPieces& pieces;
        std::string piece;
    } source{pieces, {}};
    const auto read = [](archive* tar, void* from, const void** bytes) -> la_ssize_t {
        auto& self = *static_cast<Source*>(from);
        auto more = self.pieces();
        if (!more) return archive_set_error(tar, EIO, "%s", more.error().message().c_str()), -1;
        self.piece = std::move(*more);
        *bytes = self.piece.data();
        return std::ssize(self.piece);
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
