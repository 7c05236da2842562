// SPDX-License-Identifier: Apache-2.0
// Fetches template dependencies from Consul: keys, catalog entries and mesh certificates.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>

#include "agent/common/strand.h"
#include "base/result.h"
#include "template/sources.h"

namespace drover::ports {
class CancelToken;
}

namespace drover::agent {

class ConsulClient;

// Returns the API path and query string for a dependency, or an empty string if Consul does not serve it.
std::string consul_path(const templates::Dependency& question);

// fetch_from_consul() calls `done` once, asynchronously, on the strand. Passing the index of the previous
// response makes it a blocking query.
struct ConsulAccess {
    std::shared_ptr<const ConsulClient> consul;
    std::string token = {};    // empty selects the agent's token
    int64_t max_stale_ns = 0;  // 0: only the leader may respond
    int64_t wait_ns = 0;       // the wait time of blocking queries; 0 selects Consul's default
    bool use_agent_token = true;
};
void fetch_from_consul(ConsulAccess access, const Strand& strand, const templates::Dependency& question,
                       uint64_t index, const std::shared_ptr<ports::CancelToken>& cancel,
                       std::function<void(uint64_t index, Result<templates::DependencyData>)> done);

}  // namespace drover::agent
