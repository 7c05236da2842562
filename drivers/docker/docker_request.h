// SPDX-License-Identifier: Apache-2.0
// Converts a container's spec to the body of Docker's "create a container" request.
#pragma once
#include <nlohmann/json_fwd.hpp>

#include "drivers/container/container_spec.h"

namespace drover::drivers {

Result<nlohmann::json> docker_request(const ContainerSpec& spec, const sdk::TaskConfig& task,
                                      const DockerTaskConfig& config, const DockerPluginConfig& plugin,
                                      const ContainerFacts& facts);

}  // namespace drover::drivers
