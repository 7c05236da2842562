// SPDX-License-Identifier: Apache-2.0
// Checks addresses before a client uses them as servers.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "http/canceller.h"

namespace drover::ports {
class ClusterTls;
}

namespace drover::daemon {

// Asks the servers at `addresses` for the RPC addresses of `region`'s servers. A server of a federated region
// can tell them, but is not itself returned. Blocks for a few seconds at most, and fails if it finds none.
Result<std::vector<std::string>> probe_servers(const std::vector<std::string>& addresses,
                                               const std::shared_ptr<const ports::ClusterTls>& tls,
                                               const std::string& region, const http::Canceller& canceller);

}  // namespace drover::daemon
