// SPDX-License-Identifier: Apache-2.0
// Tests a bridge with real connections, between a temporary endpoint and a namespace that stands in for
// another machine. No packet leaves the host.
#pragma once
#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

struct ProbeResult {
    Status outbound;        // from the endpoint to the other machine
    Status published_port;  // from the other machine to the endpoint
};

// Returns AlreadyExists if the bridge exists, but drover has not set it up with this subnet, and another
// error if the endpoint cannot be created. `dir` holds the namespaces meanwhile. Removes all that it created,
// including the bridge and its rules.
Result<ProbeResult> probe_bridge(Bridge bridge, const std::string& dir);

}  // namespace drover::net
