// SPDX-License-Identifier: Apache-2.0
// ConsulAdvert: this agent itself in Consul's catalogue, as Nomad's agents stand there: `nomad` for a
// server, `nomad-client` for a client. Made by daemon/agent_process.cpp.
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
    // `config` is complete. Null: no Consul is configured, or it has auto_advertise = false.
    static std::unique_ptr<ConsulAdvertiser> start(const agentconfig::AgentConfig& config,
                                                   std::shared_ptr<const ConsulClient> consul);
    ~ConsulAdvertiser();  // takes it back, if Consul answers soon

 private:
    class Impl;
    explicit ConsulAdvertiser(std::unique_ptr<Impl> impl);
    const std::unique_ptr<Impl> impl_;
};

}  // namespace drover::agent
