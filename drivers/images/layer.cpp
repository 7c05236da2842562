// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/layer.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <climits>
#include <map>
#include <memory>
#include <unordered_set>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

bool is_directory(const std::string& path) {
    struct stat info {};
    return ::lstat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode);
}

// A lower layer's link that leads nowhere gives way to a directory.
void remove_dangling_link(const std::string& path) {
    if (struct stat info{}; ::stat(path.c_str(), &info) != 0 && errno == ENOENT) ::unlink(path.c_str());
}

constexpr uint64_t kEarlyWritebackBytes = 1u << 20;

// Lets the disk work during the extraction, so that little is left for the sync after it. Unlike
// sync_file_range(), this call passes through overlayfs.
void start_writeback(const std::string& path) {
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (file) ::posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
}

// Keeps file capabilities and user attributes. Others could steer overlayfs or a security module.
void filter_attributes(archive_entry* entry) {
    std::map<std::string, std::string> kept;
    const char* name = nullptr;
    const void* value = nullptr;
    size_t size = 0;
    archive_entry_xattr_reset(entry);
    while (archive_entry_xattr_next(entry, &name, &value, &size) == ARCHIVE_OK) {
        const std::string_view key = name;
        if (key == "security.capability" || (key.starts_with("user.") && !key.starts_with("user.overlay.")))
            kept[name].assign(static_cast<const char*>(value), size);
    }
    archive_entry_xattr_clear(entry);
    if (archive_entry_filetype(entry) != AE_IFREG && archive_entry_filetype(entry) != AE_IFDIR) return;
    for (const auto& [key, bytes] : kept)
        archive_entry_xattr_add_entry(entry, key.c_str(), bytes.data(), bytes.size());
}

std::string parent_entry(const std::string& path) {
    return path.substr(0, path.rfind('/'));
}

class LayerWriter {
 public:
    // The journal has the hashes of the written paths, and then the whiteouts' entry names. Each ends in a
    // NUL.
    Status run_alone(int tar_fd, int journal_fd) {
        alone_ = true;
        written_.insert(hash_("."));
        DROVER_CHECK(run(tar_fd));
        if (whiteouts_.empty()) return {};
        std::string hashes;
        for (const size_t hash : written_) hashes.append(std::to_string(hash)).push_back('\0');
        return write_all(journal_fd, hashes + whiteouts_);
    }

    Status replay(std::string_view journal) {
        replaying_ = true;
        for (size_t end = 0; (end = journal.find('\0')) != std::string_view::npos;
             journal.remove_prefix(end + 1)) {
            if (const auto hash = parse_uint(journal.substr(0, end))) {
                written_.insert(*hash);
                continue;
            }
            DROVER_TRY(const LayerPath target, parse_layer_path(journal.substr(0, end)));
            DROVER_CHECK(white_out(target));
        }
        restore_directory_times();
        return {};
    }

    Status run(int tar_fd) {
        archive_read_support_format_tar(in_.get());
        archive_read_support_format_empty(in_.get());
        archive_write_disk_set_options(out_.get(), ARCHIVE_EXTRACT_OWNER | ARCHIVE_EXTRACT_PERM |
                                                       ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_XATTR);
        if (archive_read_open_fd(in_.get(), tar_fd, 128u << 10) != ARCHIVE_OK)
            return archive_error(in_.get()).context("not a tar archive");
        for (size_t count = 0; !ended_; ++count) {
            archive_entry* entry = nullptr;
            const int got = archive_read_next_header(in_.get(), &entry);
            if (got == ARCHIVE_EOF) break;
            // In the C locale, libarchive warns about a non-ASCII name and keeps its bytes, which is what we
            // want. In a UTF-8 locale it would normalize the name.
            if ((got != ARCHIVE_OK && got != ARCHIVE_WARN) || !archive_entry_pathname(entry))
                return archive_error(in_.get());
            if (std::max(count, written_.size()) >= kLayerEntriesMax)
                return make_error(Code::ResourceExhausted, "the layer has more than {} files",
                                  kLayerEntriesMax);
            const std::string name = archive_entry_pathname(entry);
            if (Status applied = apply(name, entry); !applied)
                return std::move(applied).context(fmt::format("entry \"{}\"", visible(name.substr(0, 200))));
        }
        DROVER_CHECK(check(archive_write_close(out_.get())));
        restore_directory_times();
        return {};
    }

 private:
    void restore_directory_times() const {
        for (const auto& [path, time] : directory_times_) {
            const timespec times[2] = {time, time};
            if (is_directory(path)) ::utimensat(AT_FDCWD, path.c_str(), times, AT_SYMLINK_NOFOLLOW);
        }
    }

    Status apply(const std::string& name, archive_entry* entry) {
        DROVER_TRY(const LayerPath target, parse_layer_path(name));
        if (target.kind == LayerPath::Kind::Ignore) return {};
        if (alone_ && !is_independent(target, entry))
            return Error(Code::FailedPrecondition, "it depends on the lower layers");
        if (target.kind == LayerPath::Kind::Write) return write(target.path, entry);
        if (!alone_) return white_out(target);
        whiteouts_.append(name).push_back('\0');
        return {};
    }

    bool is_own_directory(const std::string& path) const {
        return written_.contains(hash_(path)) && is_directory(path);
    }

    // Returns true if the entry has the same effect on top of any layers.
    bool is_independent(const LayerPath& target, archive_entry* entry) const {
        using Kind = LayerPath::Kind;
        if (!is_own_directory(target.kind == Kind::Opaque ? target.path : parent_entry(target.path)))
            return false;
        if (target.kind != Kind::Write) return whiteouts_.size() < kDeferredWhiteoutBytesMax;
        const auto type = archive_entry_filetype(entry);
        if (type == AE_IFCHR || type == AE_IFBLK) return false;  // it only deletes what is below it
        const bool repeated = written_.contains(hash_(target.path));
        if (const char* link = archive_entry_hardlink(entry)) {
            const auto linked = parse_layer_path(link);
            return !repeated && linked && written_.contains(hash_(linked->path));
        }
        return !repeated || (type == AE_IFDIR && is_directory(target.path));
    }

    Status white_out(const LayerPath& target) {
        return target.kind == LayerPath::Kind::Opaque ? remove_inherited_children(target.path)
                                                      : remove_inherited(target.path);
    }

    // A whiteout deletes only what came from lower layers, wherever it is in the archive.
    Status remove_inherited(const std::string& path) {
        if (written_.contains(hash_(path))) return remove_inherited_children(path);
        if (!path_exists(path)) return {};
        if (struct stat parent{}; replaying_ && ::lstat(parent_entry(path).c_str(), &parent) == 0)
            directory_times_.try_emplace(parent_entry(path), parent.st_mtim);
        return remove_tree(path);
    }

    Status remove_inherited_children(const std::string& path) {
        if (!is_directory(path)) return {};
        DROVER_TRY(const auto names, list_dir(path));
        for (const std::string& name : names) DROVER_CHECK(remove_inherited(join_path(path, name)));
        return {};
    }

    Status write(const std::string& path, archive_entry* entry) {
        const auto size = static_cast<uint64_t>(archive_entry_size(entry));  // includes a sparse file's holes
        if (size > kLayerBytesMax - bytes_)
            return make_error(Code::ResourceExhausted, "the layer is larger than {} GiB",
                              kLayerBytesMax >> 30);
        bytes_ += size;
        const auto type = archive_entry_filetype(entry);
        bool is_device = type == AE_IFCHR || type == AE_IFBLK;
        if (const char* link = archive_entry_hardlink(entry)) {
            DROVER_TRY(const LayerPath linked, parse_layer_path(link).context("hard link"));
            if (linked.path == path) return {};
            is_device = devices_.contains(hash_(linked.path));
            archive_entry_set_hardlink(entry, linked.path.c_str());
        }
        if (type == AE_IFDIR && is_directory(path))
            directory_times_[path] = {archive_entry_mtime(entry), archive_entry_mtime_nsec(entry)};
        else if (path_exists(path))
            DROVER_CHECK(remove_tree(path));
        if (is_device) {  // devices come from the runtime
            devices_.insert(hash_(path));
            return {};
        }
        devices_.erase(hash_(path));
        for (std::string_view rest = path; written_.insert(hash_(rest)).second;
             rest = rest.substr(0, rest.rfind('/')))
            if (rest != path) remove_dangling_link(std::string(rest));

        archive_entry_set_pathname(entry, path.c_str());
        filter_attributes(entry);
        DROVER_CHECK(check(archive_write_header(out_.get(), entry)));
        DROVER_CHECK(copy_data(size));
        DROVER_CHECK(check(archive_write_finish_entry(out_.get())));
        if (type == AE_IFREG && size >= kEarlyWritebackBytes) start_writeback(path);
        return {};
    }

    Status copy_data(uint64_t file_size) {
        const void* block = nullptr;
        size_t size = 0;
        int64_t offset = 0;
        for (uint64_t copied_to = 0;; copied_to = static_cast<uint64_t>(offset) + size) {
            const int got = archive_read_data_block(in_.get(), &block, &size, &offset);
            if (got == ARCHIVE_EOF) return {};
            // Only the padding is missing, which some tools omit after the last file.
            ended_ = got == ARCHIVE_FATAL && copied_to == file_size;
            if (ended_) return {};
            if (got != ARCHIVE_OK) return archive_error(in_.get());
            DROVER_CHECK(check(archive_write_data_block(out_.get(), block, size, offset)));
        }
    }

    // Fails on warnings too, because that is how libarchive reports a failed write.
    Status check(ssize_t result) const {
        if (result < ARCHIVE_OK) return archive_error(out_.get());
        return {};
    }

    const std::unique_ptr<archive, int (*)(archive*)> in_{archive_read_new(), archive_read_free};
    const std::unique_ptr<archive, int (*)(archive*)> out_{archive_write_disk_new(), archive_write_free};
    std::hash<std::string_view> hash_;
    std::unordered_set<size_t> written_;  // this layer's paths and their parents, hashed to bound memory
    std::unordered_set<size_t> devices_;  // the skipped device nodes, hashed likewise
    // libarchive restores the times of only those directories that it has created.
    std::map<std::string, timespec> directory_times_;
    uint64_t bytes_ = 0;
    bool ended_ = false, alone_ = false, replaying_ = false;
    std::string whiteouts_;  // those that run_alone() defers
};

}  // namespace

Error archive_error(archive* source) {
    const char* text = archive_error_string(source);
    const std::string message = text ? visible(text) : "the archive is damaged";
    // libarchive uses -1 and EILSEQ for errors in the format.
    const int number = archive_errno(source);
    return number > 0 && number != EILSEQ ? Error::from_errno(message, number)
                                          : Error(Code::DataLoss, message);
}

Result<LayerPath> parse_layer_path(std::string_view name) {
    using Kind = LayerPath::Kind;
    if (name.size() >= PATH_MAX)
        return make_error(Code::ResourceExhausted, "the path is longer than {} bytes", PATH_MAX - 1);
    std::vector<std::string> parts;
    for (std::string& part : split(name, '/')) {
        if (part == ".." && !parts.empty() && parts.back() != "..")
            parts.pop_back();
        else if (!part.empty() && part != ".")
            parts.push_back(std::move(part));
    }
    if (parts.size() > kPathDepthMax)
        return make_error(Code::ResourceExhausted, "the path is more than {} levels deep", kPathDepthMax);
    LayerPath out{parts.empty() ? Kind::Ignore : Kind::Write, "."};
    for (const std::string& part : parts) {
        const bool last = &part == &parts.back();
        // Other names with this prefix are AUFS metadata.
        if (part.starts_with(".wh..wh."))
            return LayerPath{last && part == ".wh..wh..opq" ? Kind::Opaque : Kind::Ignore, out.path};
        if (last && part.starts_with(".wh.")) out.kind = Kind::Whiteout;
        const std::string file = out.kind == Kind::Whiteout ? part.substr(4) : part;
        if (file == "..") return make_error(Code::PermissionDenied, "the path leads outside the layer");
        if (file.empty() || file == ".")
            return make_error(Code::InvalidArgument, "the whiteout names no file");
        out.path += "/" + file;
    }
    return out;
}

Status apply_layer(int tar_fd) {
    return LayerWriter().run(tar_fd);
}

Status extract_alone(int tar_fd, int journal_fd) {
    return LayerWriter().run_alone(tar_fd, journal_fd);
}

Status apply_whiteouts(int journal_fd) {
    std::string journal;
    for (char buffer[16 << 10];;) {
        const ssize_t size = ::read(journal_fd, buffer, sizeof buffer);
        if (size < 0) return Error::from_errno("read the journal");
        if (size == 0) return LayerWriter().replay(journal);
        journal.append(buffer, static_cast<size_t>(size));
    }
}

}  // namespace drover::drivers::images
