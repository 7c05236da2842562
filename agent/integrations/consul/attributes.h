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
// "consul.version" for the default cluster, "consul.CLUSTER.version" for others.
std::string consul_attribute(const std::string& cluster, const std::string& name);

}  // namespace drover::agent
