// SPDX-License-Identifier: Apache-2.0
// An exclusive flock(2) on the file `lock` in a directory, as CNI's host-local plugin takes it.
#pragma once
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/files.h"

namespace drover::net {

class DirectoryLock {
 public:
    // Creates the directory if it is missing, and waits for the lock.
    static Result<DirectoryLock> acquire(const std::string& dir) {
        const auto path = dir + "/lock";
        for (;;) {
            DROVER_CHECK(make_dirs(dir, 0755));
            UniqueFd file(::open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600));
            struct stat info {};
            if (!file || TEMP_FAILURE_RETRY(::flock(file.get(), LOCK_EX)) != 0 ||
                ::fstat(file.get(), &info) != 0)
                return Error::from_errno("lock " + path);
            // The previous holder may have removed the directory.
            if (info.st_nlink > 0) return DirectoryLock(std::move(file));
        }
    }
    DirectoryLock(DirectoryLock&&) = default;
    // Unlocks explicitly, because a process forked meanwhile shares the descriptor.
    ~DirectoryLock() {
        if (file_) ::flock(file_.get(), LOCK_UN);
    }
    int fd() const { return file_.get(); }

 private:
    explicit DirectoryLock(UniqueFd file) : file_(std::move(file)) {}
    UniqueFd file_;
};

// Replaces a file in a locked directory. Atomic if the process is killed, but not durable.
inline Status replace_file(const std::string& dir, const std::string& name, std::string_view bytes) {
    const auto temporary = join_path(dir, ".new"), path = join_path(dir, name);
    DROVER_CHECK(write_file(temporary, bytes));
    if (::rename(temporary.c_str(), path.c_str()) != 0) return Error::from_errno("create " + path);
    return {};
}

}  // namespace drover::net
