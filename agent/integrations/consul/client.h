// SPDX-License-Identifier: Apache-2.0
// HTTP client for the Consul agent that a `consul` block configures.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/integrations/common/client.h"
#include "agent/integrations/common/token_issuer.h"

namespace drover::agentconfig {
class AgentConfig;
class Consul;
}  // namespace drover::agentconfig

namespace drover::agent {

class ConsulClient final : public IntegrationClient, public TokenIssuer {
 public:
    // Returns null if the cluster has no `consul` block, and InvalidArgument if the block is invalid.
    static Result<std::shared_ptr<const ConsulClient>> create(const agentconfig::AgentConfig& config,
                                                              const std::string& cluster = "default");
    using All = std::map<std::string, std::shared_ptr<const ConsulClient>>;  // by cluster
    static Result<All> create_all(const agentconfig::AgentConfig& config);

    const std::string& cluster() const { return cluster_; }
    std::string issuer() const { return "consul/" + cluster_; }  // key in Tokens::Issuers
    const agentconfig::Consul& block() const { return *block_; }
    // Returns Consul's address without an API path, such as "http://127.0.0.1:8500" or
    // "unix:///run/consul.sock".
    const std::string& address() const { return address_; }

    // Whether tasks log in with their workload identity. Otherwise requests use the agent's token.
    bool has_logins() const { return has_logins_; }
    // The auth method for services, or empty if services do not log in.
    const std::string& service_method() const { return service_method_; }
    // Logs in with the auth method named in `login.role`. If that is empty, uses the auth method configured
    // for tasks.
    void login(const Strand& strand, const Login& login, Done done) const override;
    void renew(const Strand& strand, const client::Token& token, Done done) const override;
    void revoke(const Strand& strand, const client::Token& token,
                std::function<void(Status)> done) const override;

 private:
    ConsulClient(const Options& options, const agentconfig::Consul& block, std::string cluster);
    const std::shared_ptr<const agentconfig::Consul> block_;
    const std::string cluster_, address_, task_method_, service_method_;
    const bool has_logins_;
};

// Returns null if the cluster is not configured. An empty name selects the default cluster.
std::shared_ptr<const ConsulClient> find_consul(const ConsulClient::All& all, const std::string& cluster);

}  // namespace drover::agent
