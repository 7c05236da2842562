// SPDX-License-Identifier: Apache-2.0
// Starts child processes for the agent, plugins and tests. (The shim and logd link no libraries and have
// their own code.) A child starts with default signal handling, umask 022 and only the listed file
// descriptors. Boost.Process is confined to launch.cpp; see docs/decisions/0013.
#pragma once
#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"

namespace drover {

struct LaunchUser {
    uid_t uid = 0;
    gid_t gid = 0;
    std::vector<gid_t> groups;
};

enum class Join { OrFail, IfPossible };

struct Launch {
    std::vector<std::string> argv;
    // The executable to run, or empty to run argv[0]. A name without '/' is looked up in the child's PATH.
    std::string file;
    // "NAME=value" entries. If null, the child inherits the parent's environment.
    const std::vector<std::string>* environment = nullptr;
    // These become the child's fds 0, 1, 2 and so on. An entry of -1 stands for /dev/null.
    std::vector<int> descriptors = {-1, 1, 2};
    bool session = true;    // start a new session (setsid)
    bool terminal = false;  // make fd 0 the controlling terminal
    // The child joins its cgroups by writing "0" to each of these files.
    std::vector<std::string> cgroup_files;
    Join join = Join::OrFail;
    int death_signal = 0;           // sent to the child when the launching thread exits
    std::string network_namespace;  // path of the namespace to join; if empty, the parent's is used
    std::optional<LaunchUser> user;
    std::string work_dir;  // if empty, the parent's working directory is used
    // Runs in the parent while the child is paused before exec. The child continues if this succeeds. It
    // exits without executing anything if this fails or the parent dies.
    std::function<Status(pid_t)> gate;
};

struct Launched {
    pid_t pid = 0;   // the caller must reap it
    UniqueFd pidfd;  // becomes readable when the child exits; see watch_process_exit()
    // The error if the child could not join a cgroup but was started anyway, as `Join::IfPossible` allows.
    std::optional<Error> not_joined;
};

// Returns after the child's exec has succeeded. On failure no process remains, and the error names the failed
// step. Sets `exec_errno` only if exec itself failed. Thread-safe.
Result<Launched> launch(const Launch& what, int* exec_errno = nullptr);

}  // namespace drover
