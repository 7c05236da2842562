// SPDX-License-Identifier: Apache-2.0
// ConsulClient: questions to the Consul agent of this node, as the configuration names it.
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
    // Null: the configuration has no `consul` block of that name. Without the default one, drover is the
    // catalogue itself. InvalidArgument: what the block says cannot be used.
    static Result<std::shared_ptr<const ConsulClient>> create(const agentconfig::AgentConfig& config,
                                                              const std::string& cluster = "default");
    using All = std::map<std::string, std::shared_ptr<const ConsulClient>>;  // by cluster
    static Result<All> create_all(const agentconfig::AgentConfig& config);

    const std::string& cluster() const { return cluster_; }
    std::string issuer() const { return "consul/" + cluster_; }  // its name in Tokens
    const agentconfig::Consul& block() const { return *block_; }
    // Without a path: "http://127.0.0.1:8500", or "unix:///run/consul.sock".
    const std::string& address() const { return address_; }

    // Whether tasks log in; else all is asked in the agent's own name.
    bool has_logins() const { return has_logins_; }
    // Where services do; empty: they do not.
    const std::string& service_method() const { return service_method_; }
    // Who comes with no role does so as a task.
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

// Null when there is none of this name; a job that names no cluster means the default.
std::shared_ptr<const ConsulClient> find_consul(const ConsulClient::All& all, const std::string& cluster);

}  // namespace drover::agent
