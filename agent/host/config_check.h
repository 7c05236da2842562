// SPDX-License-Identifier: Apache-2.0
// Checks a task's `config` by a serialized schema. The servers get this function from whoever puts an agent
// together: they must judge a config exactly as the node will, and do not include the agent.
#pragma once
#include <map>
#include <string>

#include "base/result.h"

namespace drover::model {
class MapValue;
}

namespace drover::agent {

// Thread-safe. A schema that cannot be read takes everything: it may be of a newer agent.
Status check_task_config(const std::string& schema, const model::MapValue& config,
                         const std::map<std::string, std::string>& places);

}  // namespace drover::agent
