// SPDX-License-Identifier: Apache-2.0
// Neighbours: the Consul and the Vaults of a client agent, put together: the tokens that tasks have of them,
// and what they say of themselves.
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
    // For services in Consul, whose identities the servers sign.
    ServiceLogins service_logins(ports::ClusterPort& cluster, const Identity& node) const;
    // `changed` is called later, each time when apply() has something new.
    void watch(const std::function<void()>& changed);
    void apply(model::Node& node) const;  // their attributes; any thread

 private:
    boost::asio::io_context& io_;
    std::vector<IntegrationFingerprinter::Probe> questions_;
    const std::shared_ptr<Tokens> tokens_;
    mutable std::mutex mutex_;
    std::vector<std::shared_ptr<IntegrationFingerprinter>> watches_;
};

}  // namespace drover::agent
