// SPDX-License-Identifier: Apache-2.0
// Keeps a task from starting on a volume that its plugin could not make again (volumes_hook.cpp).
#pragma once
#include "agent/task/hooks/hook.h"

namespace drover::agent {

Status made_volumes_hook(TaskContext& context);

}  // namespace drover::agent
