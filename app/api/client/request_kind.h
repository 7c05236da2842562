// SPDX-License-Identifier: Apache-2.0
// Classifies API requests for failover: whether one can be repeated, and whether any server can serve it.
#pragma once
#include <string_view>

namespace drover::api {

enum class RequestKind {
    Read,          // changes nothing
    Deduplicated,  // a write that servers apply once for each request ID
    Unrepeatable,  // any other write
};

// `target` is the escaped path with its query.
RequestKind classify_request(std::string_view method, std::string_view target);

// Returns true if the request concerns the agent that receives it, or that agent's node.
bool is_agent_request(std::string_view target);

}  // namespace drover::api
