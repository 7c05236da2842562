// SPDX-License-Identifier: Apache-2.0
// Stores the environment of a task's start on tmpfs. Tokens, secret blocks and env templates add values that
// a restarted agent cannot derive from the job, and that templates, change scripts and services refer to.
#pragma once

namespace drover::agent {

class SecretStore;
struct TaskContext;

void save_start_environment(SecretStore& store, const TaskContext& task);
void restore_start_environment(SecretStore& store, TaskContext& task);

}  // namespace drover::agent
