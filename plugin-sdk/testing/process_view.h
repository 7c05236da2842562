// SPDX-License-Identifier: Apache-2.0
// Reads a process's environment, identity, files and cgroups from outside, through /proc. Needs root.
#pragma once
#include <sys/types.h>

#include <string>
#include <vector>

#include "base/fd.h"
#include "drover/types.h"

namespace drover::sdk::testing {

struct ProcessView {
    pid_t pid = 0;

    std::string path(std::string_view entry) const;  // in /proc/PID
    std::string name() const;                        // empty if the process is gone
    Result<StringMap> environment() const;
    // Return the effective IDs within the process's user namespace.
    Result<int64_t> uid() const;
    Result<int64_t> gid() const;
    // Resolve `file`, and any symbolic link in it, within the process's root directory.
    Result<UniqueFd> open(const std::string& file, int flags) const;
    Result<std::string> read(const std::string& file) const;
    // Returns the directory of the process's cgroup, followed by its ancestors except the root. On cgroup v1,
    // `controller` selects the hierarchy; an empty string selects all.
    Result<std::vector<std::string>> cgroups(std::string_view controller) const;
};

// Returns true if both paths exist and lead to the same inode.
bool same_inode(const std::string& first, const std::string& second);

}  // namespace drover::sdk::testing
