// SPDX-License-Identifier: Apache-2.0
// NAT rules apply only to the first packet of a flow. A UDP peer that keeps sending would therefore never
// notice that a port has been published or has moved.
#pragma once
#include "base/result.h"
#include "net/endpoint.h"

namespace drover::net {

// Deletes the connection tracking entries of UDP flows that use these host ports, whichever side began them,
// and of those that `source` began, unless that address is empty.
Status forget_udp_flows(const std::vector<PortMapping>& ports, const std::string& source, bool v6);

}  // namespace drover::net
