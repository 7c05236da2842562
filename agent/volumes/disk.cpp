// SPDX-License-Identifier: Apache-2.0
#include "agent/volumes/disk.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr size_t kDiskPieceBytes = 256 << 10;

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
    Packer(std::string root, DiskParts parts) : root_(std::move(root)), left_(std::move(parts)) {}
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
        if (archive_write_header(tar_.get(), entry.get()) < ARCHIVE_WARN)
            return archive_error(tar_.get(), name);
        in_file_ = kind == AE_IFREG && archive_entry_size(entry.get()) > 0;
        return {};
    }

    Status open_part() {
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

    const std::string root_;
    DiskParts left_;
    std::string out_, buffer_;
    const Archive tar_{archive_write_new(), archive_write_free};
    Archive disk_{nullptr, archive_read_free};
    bool in_file_ = false, closed_ = false;
};

// The directory that holds the last of the names; missing ones are made.
Result<UniqueFd> enter_parent(const std::string& root, const std::vector<std::string>& names) {
    UniqueFd dir(::open(root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    for (size_t i = 0; dir && i + 1 < names.size(); ++i) {
        ::mkdirat(dir.get(), names[i].c_str(), 0700);  // opening it tells what came of that
        dir =
            UniqueFd(::openat(dir.get(), names[i].c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    if (!dir) return Error::from_errno("enter the directory of " + join(names, "/"));
    return dir;
}

Status unpack_entry(archive* tar, archive_entry* entry, const std::string& root, const std::string& path) {
    const auto names = split(path, '/');
    if (std::ranges::any_of(names, [](const auto& name) { return name.empty() || name == ".."; }))
        return make_error(Code::InvalidArgument, "{:?} is no path inside the disk", path);
    DROVER_TRY(const UniqueFd dir, enter_parent(root, names));
    const char* name = names.back().c_str();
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
        if (kind == AE_IFREG && archive_read_data_into_fd(tar, made.get()) != ARCHIVE_OK)
            return archive_error(tar, path);
    } else {
        return {};
    }
    if (::fchownat(dir.get(), name, static_cast<uid_t>(archive_entry_uid(entry)),
                   static_cast<gid_t>(archive_entry_gid(entry)), AT_SYMLINK_NOFOLLOW) != 0 &&
        errno != EPERM)
        return Error::from_errno("chown " + path);
    if (!made) return {};
    const timespec times[] = {{0, UTIME_OMIT}, {archive_entry_mtime(entry), 0}};
    // Without set-user-id and set-group-id: another node does not get to make such programs here.
    if (::fchmod(made.get(), archive_entry_perm(entry) & 01777) != 0 || ::futimens(made.get(), times) != 0)
        return Error::from_errno("set mode and time of " + path);
    return {};
}

}  // namespace

DiskParts disk_parts(const std::vector<std::string>& tasks) {
    DiskParts parts = {"alloc/data"};
    for (const auto& task : tasks) parts.push_back(task + "/local");
    return parts;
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

Result<DiskPieces> pack_disk(const std::string& alloc_dir, DiskParts parts) {
    auto packer = std::make_shared<Packer>(alloc_dir, std::move(parts));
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
