// SPDX-License-Identifier: Apache-2.0
// NAT rules apply only to the first packet of a flow. A UDP client that keeps sending would therefore never
// notice that a port has been published or has moved.
#pragma once
#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

// Deletes the connection tracking entries of UDP flows to these host ports.
Status forget_udp_flows(const std::vector<PortMapping>& ports, bool v6);

}  // namespace drover::net
