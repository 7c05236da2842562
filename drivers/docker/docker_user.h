// SPDX-License-Identifier: Apache-2.0
#pragma once
#include "drivers/docker/engine.h"
#include "drover/types.h"

namespace drover::drivers {

// Adds the task's account to a container that has not started, and gives its user access to new volumes.
Status prepare_container_user(Engine& engine, const std::string& id, const sdk::TaskConfig& task);

}  // namespace drover::drivers
