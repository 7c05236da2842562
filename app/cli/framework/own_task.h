// SPDX-License-Identifier: Apache-2.0
// For commands that run inside a task.
#pragma once
#include "api/client/client.h"
#include "base/fd.h"
#include "base/sys/init_wire.h"

namespace drover::cli {

std::string environment_variable(const std::string& name);  // empty if it is not set
init::Entries own_environment();

// A shell script that runs its arguments with the task's private environment, if it has an init.
inline constexpr const char* kWithRunEnvironment = R"(exec ${DROVER_INIT:+"$DROVER_INIT" exec} "$@")";

// Returns one of the files of init_wire.h, or an empty string.
std::string read_own_init_file(const char* name);
bool own_task_is_stopping();

// A client with the task's workload identity.
struct TaskApi {
    UniqueFd secrets_dir;  // the socket's own path can be too long to connect to
    api::Client client;
};
Result<TaskApi> open_task_api();

// Requeues the caller's index, or its whole gang.
Status requeue_own_run();

}  // namespace drover::cli
