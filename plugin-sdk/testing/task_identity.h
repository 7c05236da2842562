// SPDX-License-Identifier: Apache-2.0
// What a task's process is allowed, and a way to try that out without a program in the task. Needs root.
#pragma once
#include <functional>

#include "plugin-sdk/testing/process_view.h"

namespace drover::sdk::testing {

struct TaskIdentity {
    static Result<TaskIdentity> of(const ProcessView& process);

    // Returns whether open(2) succeeds in a process with the task's root, IDs and device cgroup. With
    // Root::Host, the path is the host's, which stands for a device node that the task could create.
    enum class Root { Task, Host };
    Result<bool> can_open(const std::string& path, int flags, Root root = Root::Task) const;

    ProcessView process;
    std::vector<uint32_t> uids, gids;  // on the host; real, effective, saved and file system IDs
    std::vector<uint32_t> groups;
    uint64_t host_capabilities = 0;  // that it has or can gain, outside of a user namespace
    bool no_new_privileges = false, has_own_root = false, has_own_pids = false;
};

}  // namespace drover::sdk::testing
