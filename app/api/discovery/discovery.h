// SPDX-License-Identifier: Apache-2.0
// Serves service discovery over DNS and a read-only Consul API. Enabled by the agent's `discovery` block.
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

struct Addresses {  // an unset address disables that listener; port 0 picks a free port
    std::optional<HostPort> consul_api;
    std::optional<HostPort> dns;
};

class Discovery {
 public:
    // Binds the addresses without serving yet. An error names the address that failed.
    static Result<std::unique_ptr<Discovery>> listen(const Addresses& addresses);
    // Starts serving; call it once. `cluster` is queried with `token` and must outlive this object.
    void serve(ports::ClusterPort& cluster, std::string token, consul_api::Self self, SearchPath path = {});
    ~Discovery();

    uint16_t consul_port() const;  // 0 if disabled
    uint16_t dns_port() const;

 private:
    class Impl;
    explicit Discovery(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::discovery
