// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string>

#include "base/result.h"

namespace drover::agent {

class AllocRegistry;
class ConfigSchema;

// Fails, and names the jobs, if the schema rejects a task of the driver that may start again. Blocks.
Status check_task_configs(const AllocRegistry& registry, const std::string& driver,
                          const ConfigSchema& schema);

}  // namespace drover::agent
