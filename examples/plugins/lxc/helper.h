// SPDX-License-Identifier: Apache-2.0
// The interface between the driver and its helper program. The driver runs the helper in the container's
// directory, in one of two ways:
//
//   helper launch [KIND HOST_PATH TASK_PATH]... -- COMMAND...   starts the container and the task
//   helper exec COMMAND...                                      runs another command in the container
//
// KIND is "device", or for a bind mount "ro" or "rw", followed by ",slave" if host mounts propagate into it.
#pragma once

namespace lxc {

// Files in the container's directory.
inline constexpr char kHelperFile[] = "helper";
inline constexpr char kPidFile[] = "pid";      // the task's PID on the host
inline constexpr char kErrorFile[] = "error";  // why the launch failed
inline constexpr char kLogFile[] = "lxc.log";

// The helper's path inside the container, relative to its root.
inline constexpr char kHelperMount[] = "dev/.helper";

// The helper's environment variables.
inline constexpr char kPathVariable[] = "CONTAINER_LXCPATH";
inline constexpr char kNameVariable[] = "CONTAINER_NAME";
inline constexpr char kUidVariable[] = "CONTAINER_UID";
inline constexpr char kGidVariable[] = "CONTAINER_GID";
inline constexpr char kWorkDirVariable[] = "CONTAINER_WORK_DIR";
// Precedes each variable of the task, so that a job's LD_PRELOAD or PATH cannot affect LXC's commands.
inline constexpr char kTaskEnvPrefix[] = "TASK_";

}  // namespace lxc
