// SPDX-License-Identifier: Apache-2.0
// Derives node attributes from a Consul agent's configuration.
#pragma once
#include <map>
#include <string>

#include "base/result.h"

namespace drover::agent {

// Parses the response of /v1/agent/self. Attribute names match Nomad's.
Result<std::map<std::string, std::string>> consul_attributes(const std::string& self,
                                                             const std::string& cluster = "default");
// Returns the full name of a Consul node attribute. For example, "version" becomes "consul.version" for the
// default cluster and "consul.CLUSTER.version" for any other.
std::string consul_attribute(const std::string& cluster, const std::string& name);

}  // namespace drover::agent
