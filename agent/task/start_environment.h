// SPDX-License-Identifier: Apache-2.0
// Saves the environment that a task started with on tmpfs, and restores it after an agent restart. Tokens,
// secret blocks and env templates add values that cannot be derived from the job, but that templates, change
// scripts and services still need.
#pragma once

namespace drover::agent {

class SecretStore;
struct TaskContext;

void save_start_environment(SecretStore& store, const TaskContext& task);
void restore_start_environment(SecretStore& store, TaskContext& task);

}  // namespace drover::agent
