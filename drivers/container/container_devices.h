// SPDX-License-Identifier: Apache-2.0
// What a container needs for its allocated devices besides their nodes: CDI edits, shared and locked memory.
#pragma once
#include "drivers/container/container_spec.h"

namespace drover::drivers {

// Returns true if the daemon can provide all of the task's NVIDIA GPUs through CDI. Otherwise NVIDIA's
// runtime provides them, because their specifications need hooks, which Docker's API cannot express.
bool gets_gpus_through_cdi(const sdk::TaskConfig& task, const ContainerFacts& facts);

// Returns the task's CDI devices, without those that NVIDIA's runtime provides.
std::vector<std::string> docker_cdi_devices(const sdk::TaskConfig& task, const ContainerFacts& facts);

// Edits a complete spec. Refuses a job that names CDI devices itself.
Status add_device_support(const sdk::TaskConfig& task, const ContainerFacts& facts, ContainerSpec& spec);

}  // namespace drover::drivers
