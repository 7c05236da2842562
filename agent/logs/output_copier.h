// SPDX-License-Identifier: Apache-2.0
// Controls the `drover-logd output` process that appends a task's logs to its `logs.output`. All state is in
// one file, so a restarted agent needs only its path. The methods block, but never touch the volume.
#pragma once
#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"
#include "base/sys/log_output_wire.h"

namespace drover::agent {

struct OutputTarget {
    uid_t uid = 0;
    gid_t gid = 0;
    std::vector<gid_t> groups;
    std::string volume, path, shared_dir, task;  // see logd::OutputSpec
};

struct OutputProgress {
    bool completed = false;  // the command is done; never true for Copy
    bool opened = false;     // the file has been opened at least once
    std::string error;       // why the file cannot be opened or written
};

struct OutputCopier {
    std::string state_path, binary;
    std::string cgroup;  // empty: none

    // Records the target for a task that has not started yet.
    Status configure(const OutputTarget& target) const;
    // Sets the command, and starts the process unless it runs or has completed that command.
    Result<OutputProgress> drive(logd::OutputCommand command) const;
    void kill() const;
};

}  // namespace drover::agent
