// SPDX-License-Identifier: Apache-2.0
// Discovery: one agent's answers to those who look for services, by DNS and by the reads of Consul's API.
// Started by daemon/agent_process.cpp when the configuration has a `discovery` block.
#pragma once
#include <cstdint>
#include <memory>
#include <optional>

#include "api/discovery/catalog.h"
#include "api/discovery/consul/api.h"
#include "base/host_port.h"
#include "base/result.h"

namespace drover::ports {
class ClusterPort;
}

namespace drover::discovery {

struct Addresses {  // what has none is not served; port 0: a free one
    std::optional<HostPort> consul_api;
    std::optional<HostPort> dns;
};

class Discovery {
 public:
    // Takes the addresses, and answers nobody yet. The error names the one that cannot be had.
    static Result<std::unique_ptr<Discovery>> listen(const Addresses& addresses);
    // Once. `cluster` must outlive it; `token` is what it is asked with.
    void serve(ports::ClusterPort& cluster, std::string token, consul_api::Self self, SearchPath path = {});
    ~Discovery();

    uint16_t consul_port() const;  // 0: not served
    uint16_t dns_port() const;

 private:
    class Impl;
    explicit Discovery(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery
