// SPDX-License-Identifier: Apache-2.0
// Opens a task's stdout or stderr path. System calls only, since the shim uses it between clone and exec.
#pragma once
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace drover::sys {

// Returns a descriptor, or -1 with errno. If the plugin runs under a Nomad agent, the path is a FIFO in
// <allocation>/alloc/logs, which the task can modify. The call then fails if that directory or the FIFO is a
// symlink. Other paths are trusted.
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
