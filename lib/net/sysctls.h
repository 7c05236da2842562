// SPDX-License-Identifier: Apache-2.0
// The kernel settings that bridges need. A sysctl reload can reset them at any time.
#pragma once
#include <string>

#include "base/result.h"

namespace drover::net {

// `name` is a path below /proc/sys/net.
Result<std::string> get_sysctl(const std::string& name);
Status set_sysctl(const std::string& name, const std::string& value);

// Makes the host forward for the bridge, without losing the routes that it learns from router advertisements.
Status enable_forwarding(const std::string& bridge, bool ipv6_too);

// Allows NAT between the bridge and the host's loopback addresses. The firewall must guard these first.
Status enable_loopback_nat(const std::string& bridge);

}  // namespace drover::net
