// SPDX-License-Identifier: Apache-2.0
// Detects whether a descriptor is connected to the systemd journal, which adds its own timestamps and reads a
// prefix such as "<3>" as the priority.
#pragma once
#include <sys/stat.h>

#include <cstdio>
#include <cstdlib>

namespace drover::sys {

// Returns true if `fd` has the device and inode given in $JOURNAL_STREAM. The variable alone proves nothing,
// because child processes inherit it even if their output is redirected.
inline bool is_journal(int fd) {
    const char* stream = ::getenv("JOURNAL_STREAM");
    unsigned long device = 0, inode = 0;
    struct stat st {};
    return stream && std::sscanf(stream, "%lu:%lu", &device, &inode) == 2 && ::fstat(fd, &st) == 0 &&
           st.st_dev == device && st.st_ino == inode;
}

}  // namespace drover::sys
