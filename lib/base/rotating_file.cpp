// SPDX-License-Identifier: Apache-2.0
#include "base/rotating_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover {
namespace {

// Removes all but the newest `keep` files named <stem>-<number><ending>.
void remove_archives(const std::string& stem, const std::string& ending, size_t keep) {
    const size_t slash = stem.rfind('/') + 1;
    const std::string dir = slash == 0 ? "." : stem.substr(0, slash), start = stem.substr(slash) + "-";
    std::map<uint64_t, std::string> archives;
    for (const std::string& name : list_dir(dir).value_or(std::vector<std::string>()))
        if (name.size() > start.size() + ending.size() && name.starts_with(start) && name.ends_with(ending))
            if (auto time = parse_uint(name.substr(start.size(), name.size() - start.size() - ending.size())))
                archives[*time] = join_path(dir, name);
    for (; archives.size() > keep; archives.erase(archives.begin()))
        ::unlink(archives.begin()->second.c_str());
}

}  // namespace

Status RotatingFile::open() {
    UniqueFd fresh(::open(options_.path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, options_.mode));
    if (!fresh) return Error::from_errno("open " + options_.path);
    file_ = std::move(fresh);
    struct statx found {};
    const bool known = ::statx(file_.get(), "", AT_EMPTY_PATH, STATX_SIZE | STATX_BTIME, &found) == 0;
    bytes_ = known ? static_cast<int64_t>(found.stx_size) : 0;
    // Measure the file's age from its creation, not from when it was opened. Otherwise an agent that restarts
    // daily would never rotate it.
    created_ns_ = known && (found.stx_mask & STATX_BTIME) ? found.stx_btime.tv_sec * kSecond : unix_now();
    return {};
}

void RotatingFile::rotate_if_needed(size_t bytes) {
    const int64_t now = unix_now();
    const bool full =
        options_.rotate_bytes > 0 && bytes_ + static_cast<int64_t>(bytes) > options_.rotate_bytes;
    const bool old = options_.rotate_ns > 0 && now - created_ns_ >= options_.rotate_ns;
    if (bytes_ == 0 || (!full && !old)) return;
    const std::string& path = options_.path;
    const size_t slash = path.rfind('/') + 1, dot = path.rfind('.');
    const size_t end = dot == std::string::npos || dot <= slash ? path.size() : dot;
    const std::string stem = path.substr(0, end), ending = path.substr(end);
    struct stat there {};
    const bool gone = ::lstat(path.c_str(), &there) != 0;  // rotated externally
    // Never rename a device or a link such as /dev/stdout. If renaming fails, keep writing and retry after
    // the next size or time interval.
    if (gone || (S_ISREG(there.st_mode) &&
                 ::rename(path.c_str(), fmt::format("{}-{}{}", stem, now, ending).c_str()) == 0)) {
        static_cast<void>(open());
        if (options_.archives_max > 0)
            remove_archives(stem, ending, static_cast<size_t>(options_.archives_max));
    }
    bytes_ = 0;
    created_ns_ = now;
}

Status RotatingFile::append(std::string_view lines) {
    rotate_if_needed(lines.size());
    const auto before = ::lseek(file_.get(), 0, SEEK_END);
    if (auto written = write_all(file_.get(), lines); !written) {
        // Undo the partial write, since an incomplete line would corrupt the next one.
        if (before >= 0 && ::ftruncate(file_.get(), before) != 0)
            return Error::from_errno("truncate a partial line in " + options_.path);
        return std::move(written).error().context(options_.path);
    }
    wrote(lines.size());
    return {};
}

}  // namespace drover
