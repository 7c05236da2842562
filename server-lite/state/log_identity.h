// SPDX-License-Identifier: Apache-2.0
// The identity of the replicated log. A cluster keeps its ID when new servers restore its snapshot, so only
// the log's ID tells them from the former servers.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::server {

struct State;

inline constexpr const char* kLogIdFile =
    "server/log-id";  // a copy in the data directory, for `cluster join`

// Empty until the cluster has reached Feature::LogId, and on a server that has not received the log yet.
const std::string& log_id(const State& state);

// Returns an opaque value that clients store, and present with every call.
std::string log_lineage(const State& state);
// Returns Unavailable if that client has followed a later restore of this cluster to other servers.
Status check_lineage(const State& state, std::string_view of_client);

}  // namespace drover::server
