// SPDX-License-Identifier: Apache-2.0
// Calls an OCI runtime (runc or crun). `dir` is a task's bundle directory, which also holds the runtime's
// state and log. `group_path` is the task's cgroup.
#pragma once
#include "base/clock.h"
#include "drover/process_task.h"
#include "drover/types.h"

namespace drover::drivers::oci {

inline constexpr int64_t kRuntimeNs = 30 * kSecond;  // timeout of a runtime command
inline constexpr int64_t kExecEndsNs = 5 * kSecond;  // how long the runtime may outlive its container

// Resolves a name or an absolute path.
Result<std::string> find_runtime(const std::string& name);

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

// Removes what remains of the container outside `dir`, and runs its poststop hooks. Idempotent.
Status delete_container(const std::string& runtime, const std::string& dir, const std::string& task_id,
                        const std::string& group_path);
// Removes `dir`, which must contain no mounts.
Status remove_bundle(const std::string& dir);

}  // namespace drover::drivers::oci
