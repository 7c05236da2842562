// SPDX-License-Identifier: Apache-2.0
// Opens a task's stdout or stderr path. This code makes only plain system calls, because the task shim runs
// it between clone and exec.
#pragma once
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace drover::sys {

// Opens a task's output path, and returns a descriptor, or -1 with errno set. Under a Nomad agent, the path
// is a FIFO in <allocation>/alloc/logs. The task can modify that directory, so the call fails if the
// directory or the FIFO is a symlink. All other paths are trusted.
inline int open_task_output(const char* path, int flags) {
    constexpr char kLogs[] = "/alloc/logs";
    constexpr size_t kLogsLength = sizeof kLogs - 1;
    flags |= O_CLOEXEC | O_NOCTTY;
    const char* slash = std::strrchr(path, '/');
    const size_t length = slash ? static_cast<size_t>(slash - path) : 0;
    if (length < kLogsLength || length >= PATH_MAX ||
        std::memcmp(slash - kLogsLength, kLogs, kLogsLength) != 0)
        return ::openat(AT_FDCWD, path, flags);
    char parent[PATH_MAX];
    std::memcpy(parent, path, length);
    parent[length] = '\0';
    const int logs = ::openat(AT_FDCWD, parent, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (logs < 0) return -1;
    const int fd = ::openat(logs, slash + 1, flags | O_NOFOLLOW), error = errno;
    ::close(logs);
    errno = error;
    return fd;
}

}  // namespace drover::sys
