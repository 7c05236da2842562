// SPDX-License-Identifier: Apache-2.0
// The client's Consul and Vault integrations: owns the tasks' tokens, and fingerprints each configured
// cluster.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "agent/integrations/common/fingerprinter.h"
#include "agent/integrations/common/tokens.h"
#include "agent/services/consul_logins.h"

namespace drover::model {
class Node;
}

namespace drover::ports {
class ClusterPort;
}

namespace drover::agent {

struct ClientOptions;
struct Identity;

class Integrations {
 public:
    Integrations(boost::asio::io_context& io, const ClientOptions& options, const std::string& state_dir);

    const std::shared_ptr<Tokens>& tokens() const { return tokens_; }
    // Returns the means for services to log in to Consul with their workload identities.
    ServiceLogins service_logins(ports::ClusterPort& cluster, const Identity& node) const;
    // Starts fingerprinting. Calls `changed` asynchronously whenever the attributes change.
    void watch(const std::function<void()>& changed);
    void apply(model::Node& node) const;  // sets the Consul and Vault attributes; thread-safe

 private:
    boost::asio::io_context& io_;
    std::vector<IntegrationFingerprinter::Probe> questions_;
    const std::shared_ptr<Tokens> tokens_;
    mutable std::mutex mutex_;
    std::vector<std::shared_ptr<IntegrationFingerprinter>> watches_;
};

}  // namespace drover::agent
