// SPDX-License-Identifier: Apache-2.0
// Calls an OCI runtime (runc or crun). `dir` is a task's bundle directory, which also holds the runtime's
// state and log. `group_path` is the task's cgroup.
#pragma once
#include "base/clock.h"
#include "base/search_path.h"
#include "drover/process_task.h"
#include "drover/types.h"

namespace drover::drivers::oci {

inline constexpr int64_t kRuntimeNs = 30 * kSecond;  // timeout of a runtime command
inline constexpr int64_t kExecEndsNs = 5 * kSecond;  // how long the runtime may outlive its container

// Resolves a plugin's `runtime` setting: a name, an absolute path, or empty for runc or else crun.
Result<std::string> find_runtime(const std::string& setting, const std::string& folders = kDefaultPath);
// Records which runtime starts the bundle, because runc and crun cannot read each other's state.
Status record_runtime(const std::string& runtime_path, const std::string& dir);
// Returns the runtime for a container that has been started: the configured one, or else the recorded one.
Result<std::string> find_bundle_runtime(const std::string& setting, const std::string& dir,
                                        const std::string& folders = kDefaultPath);

// Extracts the version from the output of `--version`. Returns an empty string for another runtime.
std::string runc_version(std::string_view version_output);

inline std::string container_cgroup(const std::string& group_path) {
    return group_path + "/container";
}

// Returns the command that starts the bundle. Its last argument is the container's ID.
sdk::ProcessSpec launch_spec(const std::string& runtime_path, const std::string& dir,
                             const sdk::TaskConfig& task, const std::string& group_path,
                             const cgroup::Limits& limits);
// Returns the limits for the container's own cgroup, which is the one that the task sees.
cgroup::Limits container_cgroup_limits(cgroup::Limits limits);
// Replaces the exit code of a failed launch with the error in the runtime's log.
Error explain_launch(Error error, const std::string& dir);

enum class CommandLookup {
    TaskFirst,  // /local and the working directory, then PATH
    PathFirst,  // as a shell does, and then the other two
};

// Returns the command that runs a program with the task's user, environment and working directory.
Result<sdk::ExecProgram> runtime_exec(const std::string& runtime, const std::string& dir,
                                      const sdk::ProcessTask& task, const sdk::ExecRequest& request,
                                      CommandLookup lookup);

// Removes what remains of the container outside `dir`, and runs its poststop hooks. Idempotent. If the
// runtime has been uninstalled, the hooks are skipped.
Status delete_container(const std::string& runtime, const std::string& dir, const std::string& task_id,
                        const std::string& group_path);
// Kills the processes of a cgroup and removes it, if it exists.
Status remove_container_group(const std::string& group_path);
// Removes `dir`, which must contain no mounts.
Status remove_bundle(const std::string& dir);

}  // namespace drover::drivers::oci
