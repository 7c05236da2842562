// SPDX-License-Identifier: Apache-2.0
#include "base/disk_usage.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <set>
#include <vector>

#include "base/fd.h"
#include "base/files.h"

namespace drover {
namespace {

constexpr uint64_t kEntryBytesMin = 4096;
constexpr int kWalkFlags = O_PATH | O_DIRECTORY | O_CLOEXEC;

// Keeps only one directory open, so that no depth of nesting can hide files or use up descriptors.
class SizeWalk {
 public:
    FileUsage run(UniqueFd top, const std::atomic<bool>& cancelled) {
        top_ = std::move(top);
        enter(top_.get(), ".");
        while (!levels_.empty() && !cancelled) {
            auto& names = levels_.back().names;
            if (names.empty()) {
                leave();
                continue;
            }
            const std::string name = std::move(names.back());
            names.pop_back();
            visit(name);
        }
        return used_;
    }

 private:
    struct Level {
        std::string name;
        ino_t inode = 0;
        std::vector<std::string> names;  // not yet visited
    };

    void enter(int parent, const std::string& name) {
        UniqueFd dir(::openat(parent, name.c_str(), kWalkFlags | O_NOFOLLOW));
        struct stat info {};
        if (!dir || ::fstat(dir.get(), &info) != 0) return;
        auto names = list_dir(fmt::format("/proc/self/fd/{}", dir.get()));
        if (!names || names->empty()) return;
        levels_.push_back({name, info.st_ino, std::move(*names)});
        current_ = std::move(dir);
    }

    void leave() {
        levels_.pop_back();
        if (levels_.empty()) return;
        current_ = UniqueFd(::openat(current_.get(), "..", kWalkFlags));
        struct stat info {};
        if (!current_ || ::fstat(current_.get(), &info) != 0 || info.st_ino != levels_.back().inode)
            descend_again();
    }

    // After a directory was moved, ".." may be outside the tree. Continues as deep as the recorded names
    // still lead.
    void descend_again() {
        size_t depth = 0;
        for (int parent = top_.get(); depth < levels_.size(); ++depth, parent = current_.get()) {
            UniqueFd dir(::openat(parent, levels_[depth].name.c_str(), kWalkFlags | O_NOFOLLOW));
            if (!dir) break;
            current_ = std::move(dir);
        }
        levels_.resize(depth);
    }

    void visit(const std::string& name) {
        struct statx info {};
        if (::statx(current_.get(), name.c_str(), AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC,
                    STATX_TYPE | STATX_BLOCKS | STATX_NLINK | STATX_INO, &info) != 0 ||
            (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0)
            return;
        const bool is_directory = S_ISDIR(info.stx_mode);
        if (!is_directory && info.stx_nlink > 1 && !linked_.insert(info.stx_ino).second) return;
        used_ = used_ + FileUsage{std::max<uint64_t>(info.stx_blocks * 512, kEntryBytesMin), 1};
        if (is_directory) enter(current_.get(), name);
    }

    UniqueFd top_, current_;
    std::vector<Level> levels_;
    std::set<uint64_t> linked_;  // inodes with several names
    FileUsage used_;
};

bool is_in_memory(const std::string& path) {
    struct statfs fs {};
    return ::statfs(path.c_str(), &fs) != 0 || fs.f_type == TMPFS_MAGIC || fs.f_type == HUGETLBFS_MAGIC;
}

}  // namespace

FileUsage tree_usage(const std::string& path, const std::atomic<bool>& cancelled) {
    return SizeWalk().run(UniqueFd(::open(path.c_str(), kWalkFlags)), cancelled);
}

FileUsage deleted_file_usage(std::span<const pid_t> processes) {
    std::set<std::pair<uint64_t, uint64_t>> seen;
    uint64_t bytes = 0;
    for (const pid_t pid : processes) {
        const auto dir = fmt::format("/proc/{}/fd", pid);
        for (const auto& name : list_dir(dir).value_or(std::vector<std::string>())) {
            const auto path = join_path(dir, name);
            struct statx info {};
            // Without AT_STATX_DONT_SYNC, a file on an unreachable NFS server would block.
            if (::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC,
                        STATX_TYPE | STATX_BLOCKS | STATX_NLINK | STATX_INO, &info) != 0 ||
                !S_ISREG(info.stx_mode) || info.stx_nlink != 0 || is_in_memory(path))
                continue;
            const uint64_t device = uint64_t{info.stx_dev_major} << 32 | info.stx_dev_minor;
            if (seen.emplace(device, info.stx_ino).second) bytes += info.stx_blocks * 512;
        }
    }
    return {bytes, seen.size()};
}

}  // namespace drover
