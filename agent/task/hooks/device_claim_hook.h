// SPDX-License-Identifier: Apache-2.0
// Has a task's devices prepared before it starts, and released once it is dead.
#pragma once
#include "agent/task/hooks/hook.h"

namespace drover::agent {

class DeviceClaims;

// Returns null if the task has no devices, or `claims` is null.
std::shared_ptr<LifecycleHook> make_device_claim_hook(TaskControl& control, DeviceClaims* claims);

}  // namespace drover::agent
