// SPDX-License-Identifier: Apache-2.0
// The group's services: registered before its first task starts, and deregistered before its main tasks are
// stopped. check_restart applies only once all of those have started.
#pragma once
#include <memory>

#include "agent/common/lifecycle_hook.h"

namespace drover::agent {

class AllocControl;

std::shared_ptr<LifecycleHook> make_group_services_hook(AllocControl& control);

}  // namespace drover::agent
