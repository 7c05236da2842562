// SPDX-License-Identifier: Apache-2.0
// Gives the template and secret hooks access to the servers, Consul and Vault with the task's credentials.
#pragma once
#include <memory>

#include "agent/templates/dependency_watcher.h"

namespace drover::agent {

class TaskControl;
struct TaskSources;

enum class SourceUse { Templates, SecretBlocks };

// Creates a watcher for the task's dependencies, and registers the secrets that it reads for redaction.
// `version` detects changes in files that templates read.
std::shared_ptr<DependencyWatcher> make_task_watcher(TaskControl& control, const TaskSources& sources,
                                                     SourceUse use, DependencyWatcher::OnResult on_result,
                                                     DependencyWatcher::FileVersion version = nullptr);

}  // namespace drover::agent
