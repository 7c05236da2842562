// SPDX-License-Identifier: Apache-2.0
// Registers the agent itself in Consul under Nomad's names: `nomad` for a server, `nomad-client` for a
// client.
#pragma once
#include <memory>
#include <string>

#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::agent {

class ConsulClient;

class ConsulAdvertiser {
 public:
    // Returns null without Consul or with auto_advertise = false. `config` must have its defaults applied.
    static std::unique_ptr<ConsulAdvertiser> start(const agentconfig::AgentConfig& config,
                                                   std::shared_ptr<const ConsulClient> consul);
    ~ConsulAdvertiser();  // deregisters, waiting briefly for Consul

 private:
    class Impl;
    explicit ConsulAdvertiser(std::unique_ptr<Impl> impl);
    const std::unique_ptr<Impl> impl_;
};

}  // namespace drover::agent
