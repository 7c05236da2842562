// SPDX-License-Identifier: Apache-2.0
// What a task may ask for its templates and secrets, in its own name. For their hooks.
#pragma once
#include <memory>

#include "agent/templates/dependency_watcher.h"

namespace drover::agent {

class TaskControl;

enum class SourceUse { Templates, SecretBlocks };

// Of the start under way, or the last one. `version`: of files, for templates.
std::shared_ptr<DependencyWatcher> follow_for_task(TaskControl& control, SourceUse use,
                                                   DependencyWatcher::OnResult told,
                                                   DependencyWatcher::FileVersion version = nullptr);

}  // namespace drover::agent
