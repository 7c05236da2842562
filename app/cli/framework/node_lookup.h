// SPDX-License-Identifier: Apache-2.0
// Finds nodes by ID prefix or by name. Most commands need exactly one, and call resolve_node() (support.h).
#pragma once
#include <string_view>
#include <vector>

#include "api/client/client.h"
#include "proto/model/model.pb.h"

namespace drover::cli {

// Returns the nodes whose ID begins with `typed` or, if there are none, those that have this name.
std::vector<model::NodeListStub> matching_nodes(const std::vector<model::NodeListStub>& nodes,
                                                std::string_view typed);

// Queries the nodes that have exactly this name.
Result<std::vector<model::NodeListStub>> nodes_named(api::Client& client, std::string_view name);

}  // namespace drover::cli
