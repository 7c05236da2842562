// SPDX-License-Identifier: Apache-2.0
// Tests whether bridges work on this host. No packet leaves it.
#pragma once
#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

struct ProbeResult {
    Status outbound;        // from the endpoint to the other machine
    Status published_port;  // from the other machine to the endpoint
};

// Makes real connections between a temporary endpoint and a namespace that stands in for another machine.
// Returns AlreadyExists if the bridge exists, but drover has not set it up with this subnet, and another
// error if the endpoint cannot be created. `dir` holds the namespaces meanwhile. Removes all that it created,
// including the bridge and its rules.
Result<ProbeResult> probe_bridge(Bridge bridge, const std::string& dir);

// Creates the bridge, a veth pair and the rules for one published port in a temporary network namespace. Runs
// one process per IP version, and changes nothing on the host, except that the kernel may load modules. An
// error names the remedy. DeadlineExceeded means that the trial was too slow to decide.
Status try_bridge(const Bridge& bridge);

}  // namespace drover::net
