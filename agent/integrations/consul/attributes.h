// SPDX-License-Identifier: Apache-2.0
// What a Consul agent says of itself, as attributes of the node. Pure.
#pragma once
#include <map>
#include <string>

#include "base/result.h"

namespace drover::agent {

// `self` is what /v1/agent/self answers. Names are Nomad's.
Result<std::map<std::string, std::string>> consul_attributes(const std::string& self,
                                                             const std::string& cluster = "default");
// "consul.version" for the default cluster, "consul.CLUSTER.version" for others.
std::string consul_attribute(const std::string& cluster, const std::string& name);

}  // namespace drover::agent
