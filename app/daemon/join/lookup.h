// SPDX-License-Identifier: Apache-2.0
// Looks up the addresses of servers with a program, a cloud's API or Consul. All functions block.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "http/canceller.h"

namespace drover::agent {
class ConsulClient;
}

namespace drover::daemon {

// Resolves an exec= or provider= entry. The addresses may lack ports. Finding none is an error.
Result<std::vector<std::string>> lookup_query(const std::string& query, http::Canceller& canceller);

// Returns Consul's nearest datacenters, beginning with the local one.
Result<std::vector<std::string>> consul_datacenters(const agent::ConsulClient& consul,
                                                    const std::shared_ptr<http::Canceller>& canceller);

// Returns host:port of the servers that are registered with `tag`, whatever their health: servers are
// unhealthy until they have found each other. Finding none is an error.
Result<std::vector<std::string>> lookup_consul(const agent::ConsulClient& consul,
                                               const std::string& datacenter, std::string_view tag,
                                               const std::shared_ptr<http::Canceller>& canceller);

}  // namespace drover::daemon
