// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/confined/unpack.h"

#include <archive.h>
#include <archive_entry.h>
#include <sys/stat.h>

#include <climits>
#include <memory>
#include <set>

#include "agent/artifacts/limits.h"
#include "base/escape.h"
#include "base/strings.h"

namespace drover::confined {
namespace {

constexpr size_t kBlockBytes = 128u << 10;
// Guards against decompression bombs: beyond kAnyRatioBytes of output, the compression ratio may not exceed
// kRatioMax. The limit allows for sparse disk images, which compress 1,000-fold.
constexpr uint64_t kAnyRatioBytes = 1u << 30;
constexpr uint64_t kRatioMax = 10'000;
// The directory limit, as a multiple of the file limit. Directories are counted separately, because an
// entry's path also creates parent directories that the archive does not list.
constexpr uint64_t kDirectoriesPerFile = 16;

using Reader = std::unique_ptr<archive, decltype(&archive_read_free)>;
using Writer = std::unique_ptr<archive, decltype(&archive_write_free)>;

Error archive_failure(archive* by, std::string_view doing) {
    const char* const why = archive_error_string(by);
    return make_error(archive_errno(by) == ENOSPC ? Code::ResourceExhausted : Code::DataLoss, "{}: {}", doing,
                      why ? why : "it is damaged");
}

Status open_archive(archive* in, int fd, const std::string& format) {
    // Enable the filters one by one, because archive_read_support_filter_all() would also enable those that
    // run external programs.
    archive_read_support_filter_gzip(in);
    archive_read_support_filter_bzip2(in);
    archive_read_support_filter_xz(in);
    archive_read_support_filter_zstd(in);
    if (format == "tar") archive_read_support_format_tar(in);
    if (format == "zip") archive_read_support_format_zip(in);
    if (format == "raw") {
        archive_read_support_format_raw(in);
        archive_read_support_format_empty(in);
    }
    if (archive_read_open_fd(in, fd, kBlockBytes) != ARCHIVE_OK)
        return archive_failure(in, "not a " + format + " archive");
    return {};
}

// Names an entry in an error message. Truncates the path, so that the rest of the message still fits in a
// task event.
std::string entry_name(std::string_view path) {
    constexpr size_t kShownBytes = 200;
    return fmt::format("entry \"{}{}\"", visible(path.substr(0, kShownBytes)),
                       path.size() > kShownBytes ? "..." : "");
}

// Validates an entry's path and, like tar(1), makes an absolute one relative.
Result<std::string> inside(const char* path) {
    if (path == nullptr) return make_error(Code::DataLoss, "an entry has a name that cannot be read");
    std::string_view rest = path;
    while (starts_with(rest, "/")) rest.remove_prefix(1);
    if (rest.size() >= PATH_MAX)
        return make_error(Code::ResourceExhausted, "{}: its path is longer than {} bytes", entry_name(path),
                          PATH_MAX - 1);
    auto parts = split(rest, '/');
    std::erase_if(parts, [](const std::string& part) { return part.empty() || part == "."; });
    if (parts.size() > agent::kArtifactDepthMax + 1)
        return make_error(Code::ResourceExhausted, "{}: it is more than {} directories deep",
                          entry_name(path), agent::kArtifactDepthMax);
    for (const auto& part : parts)
        if (part == "..")
            return make_error(Code::PermissionDenied, "entry \"{}\" escapes the destination directory",
                              visible(path));
    return std::string(rest.empty() ? "." : rest);
}

Status prepare(archive_entry* entry, const Unpack& what) {
    if (what.format == "raw") {
        archive_entry_set_pathname(entry, what.name.c_str());
        archive_entry_set_perm(entry, 0644);
        return {};
    }
    DROVER_TRY(const std::string path, inside(archive_entry_pathname(entry)));
    if (const char* target = archive_entry_hardlink(entry)) {
        DROVER_TRY(const std::string linked, inside(target));
        archive_entry_set_hardlink(entry, linked.c_str());
    } else {
        const auto type = archive_entry_filetype(entry);
        if (type != AE_IFREG && type != AE_IFDIR && type != AE_IFLNK)
            return make_error(
                Code::PermissionDenied,
                "entry \"{}\" is a device, pipe or socket: only files, directories and links are unpacked",
                visible(path));
        // Clear setuid and setgid. Keep directories accessible, so that the agent can move their content.
        const unsigned perm = archive_entry_perm(entry) & 0777u;
        archive_entry_set_perm(entry, type == AE_IFDIR ? perm | 0700u : perm);
    }
    archive_entry_set_pathname(entry, path.c_str());
    return {};
}

class UnpackBudget {
 public:
    UnpackBudget(int archive, const Unpack& what) : what_(what) {
        struct stat st {};
        if (::fstat(archive, &st) == 0) packed_ = std::max<uint64_t>(1, static_cast<uint64_t>(st.st_size));
    }
    Status add_file() {
        if (what_.files_max == 0 || ++files_ <= what_.files_max) return {};
        return make_error(Code::ResourceExhausted, "the archive has more than {} files", what_.files_max);
    }
    Status add_header(archive_entry* entry) {
        DROVER_CHECK(add_parents(archive_entry_pathname(entry)));
        earlier_lengths_ += std::exchange(length_, 0);
        return extend_to(static_cast<uint64_t>(archive_entry_size(entry)));
    }
    // Counts written data against the limits, since an entry's header may state no size or a wrong one.
    Status add_block(uint64_t offset, uint64_t size) {
        written_ += size;
        if (written_ > kAnyRatioBytes && written_ / packed_ > kRatioMax)
            return make_error(Code::ResourceExhausted, "the compression ratio exceeds {}", kRatioMax);
        return extend_to(offset + size);
    }

 private:
    // Grows the current entry to `length` and checks the size limit. The holes of a sparse file count towards
    // the limit, because copying the file may fill them.
    Status extend_to(uint64_t length) {
        length_ = std::max(length_, length);
        if (what_.bytes_max == 0) return {};
        if (length_ <= what_.bytes_max - earlier_lengths_ && written_ <= what_.bytes_max) return {};
        return make_error(Code::ResourceExhausted, "the unpacked size exceeds {} bytes", what_.bytes_max);
    }
    Status add_parents(std::string_view path) {
        if (what_.files_max == 0) return {};
        for (size_t slash = path.rfind('/'); slash != path.npos; slash = path.rfind('/')) {
            path = path.substr(0, slash);
            if (!directories_.emplace(path).second) break;
        }
        if ((directories_.size() + kDirectoriesPerFile - 1) / kDirectoriesPerFile <= what_.files_max)
            return {};
        return make_error(Code::ResourceExhausted, "the archive has more than {} directories",
                          what_.files_max * kDirectoriesPerFile);
    }

    const Unpack& what_;
    uint64_t packed_ = 1, written_ = 0, files_ = 0;
    uint64_t length_ = 0, earlier_lengths_ = 0;  // size of the current entry, and total of earlier ones
    std::set<std::string> directories_;
};

Status copy_content(archive* in, archive* out, UnpackBudget& budget) {
    const void* block = nullptr;
    size_t size = 0;
    int64_t offset = 0;
    for (;;) {
        const int got = archive_read_data_block(in, &block, &size, &offset);
        if (got == ARCHIVE_EOF) return {};
        if (got < ARCHIVE_WARN) return archive_failure(in, "the archive ends early or is damaged");
        DROVER_CHECK(budget.add_block(static_cast<uint64_t>(offset), size));
        // libarchive reports a failed write, as on a full disk, only as a warning.
        const auto written = archive_write_data_block(out, block, size, offset);
        if (written < ARCHIVE_WARN || (written == ARCHIVE_WARN && archive_errno(out) > 0))
            return archive_failure(out, "write");
    }
}

}  // namespace

Status unpack(int archive_fd, const Unpack& what) {
    const Reader in(archive_read_new(), archive_read_free);
    // trusted path: this process is confined to the staging directory
    const Writer out(archive_write_disk_new(), archive_write_free);
    DROVER_CHECK(open_archive(in.get(), archive_fd, what.format));
    // trusted path: this process is confined to the staging directory
    archive_write_disk_set_options(
        out.get(), ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_TIME | ARCHIVE_EXTRACT_SECURE_SYMLINKS |
                       ARCHIVE_EXTRACT_SECURE_NODOTDOT | ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS);
    UnpackBudget budget(archive_fd, what);
    for (archive_entry* entry = nullptr;;) {
        const int got = archive_read_next_header(in.get(), &entry);
        if (got == ARCHIVE_EOF) break;
        if (got < ARCHIVE_WARN)
            return archive_failure(in.get(), "not a " + what.format + " archive, or a damaged one");
        DROVER_CHECK(budget.add_file());
        DROVER_CHECK(prepare(entry, what));
        const std::string doing = entry_name(archive_entry_pathname(entry));
        DROVER_CHECK(budget.add_header(entry).context(doing));
        if (archive_write_header(out.get(), entry) < ARCHIVE_WARN) return archive_failure(out.get(), doing);
        DROVER_CHECK(copy_content(in.get(), out.get(), budget).context(doing));
        if (archive_write_finish_entry(out.get()) < ARCHIVE_WARN) return archive_failure(out.get(), doing);
    }
    if (archive_write_close(out.get()) < ARCHIVE_WARN) return archive_failure(out.get(), "write");
    return {};
}

}  // namespace drover::confined
