// SPDX-License-Identifier: Apache-2.0
// Validates a task's `config` block against a serialized driver schema. The daemon passes this function to
// the server, which must validate exactly as the node does but cannot depend on the agent.
#pragma once
#include <map>
#include <string>

#include "base/result.h"

namespace drover::model {
class MapValue;
}

namespace drover::agent {

// Validates a task's config against its driver's schema. If the schema cannot be parsed, any config is
// accepted, since the schema may come from a newer agent. Thread-safe.
Status check_task_config(const std::string& schema, const model::MapValue& config,
                         const std::map<std::string, std::string>& places);

}  // namespace drover::agent
