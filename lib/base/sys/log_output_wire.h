// SPDX-License-Identifier: Apache-2.0
// The state file that the agent shares with `drover-logd output`, which copies a task's logs to the file in
// its `logs.output`. The running copier holds a POSIX lock on it. The layout must survive upgrades.
#pragma once
#include <cstdint>

namespace drover::logd {

constexpr uint32_t kOutputMagic = 0x314f5244;  // "DRO1"
constexpr uint32_t kOutputGroupsMax = 1024;

enum class OutputCommand : uint32_t {
    None,
    Check,   // tests whether the file could be opened, changes nothing, and exits
    Copy,    // creates the file, and follows the logs
    Finish,  // copies the rest, and exits
};

struct OutputCursor {
    uint64_t index;  // of the log file
    uint64_t offset;
};

// Written by the copier.
struct OutputReport {
    OutputCommand completed;  // Check or Finish, once it is done
    int32_t error_number;     // ELOOP: the path has a symbolic link; ENODEV: not a regular file
    uint32_t opened;          // the file has been opened at least once
    uint32_t reserved;
    OutputCursor cursors[2];  // stdout, stderr
};

// Written by the agent, and fixed once the task has started. Strings end with NUL.
struct OutputSpec {
    uint32_t uid, gid, group_count;
    uint32_t groups[kOutputGroupsMax];
    char volume[4096];      // the volume's path on the host
    char path[4096];        // relative to the volume
    char shared_dir[4096];  // the allocation's directory that contains "logs"
    char task[256];
};

struct OutputState {
    uint32_t magic;
    OutputCommand command;  // written by the agent
    OutputReport report;
    OutputSpec spec;
};

}  // namespace drover::logd
