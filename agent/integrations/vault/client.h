// SPDX-License-Identifier: Apache-2.0
// HTTP client for the Vault (or OpenBao) cluster that a `vault` block configures.
#pragma once
#include <map>
#include <memory>
#include <string>

#include "agent/integrations/common/client.h"
#include "agent/integrations/common/token_issuer.h"

namespace drover::agentconfig {
class AgentConfig;
class Vault;
}  // namespace drover::agentconfig

namespace drover::agent {

class VaultClient final : public IntegrationClient, public TokenIssuer {
 public:
    // create() returns a client for each enabled `vault` block, keyed by cluster name, or InvalidArgument if
    // a block is invalid.
    using All = std::map<std::string, std::shared_ptr<const VaultClient>>;
    static Result<All> create(const agentconfig::AgentConfig& config);

    void login(const Strand& strand, const Login& login, Done done) const override;
    void renew(const Strand& strand, const client::Token& token, Done done) const override;
    void renew_secret(const Strand& strand, const client::Token& token, const client::HeldAnswer& secret,
                      LeaseDone done) const override;
    void revoke(const Strand& strand, const client::Token& token,
                std::function<void(Status)> done) const override;

    // Returns the X-Vault-Namespace header, or none for the root namespace.
    static http::Headers namespace_header(const std::string& space);

 private:
    struct LoginConfig {
        std::string name;         // cluster name
        std::string login_path;   // "/v1/auth/jwt-nomad/login"
        std::string role, space;  // default role and Vault namespace
    };
    VaultClient(Options options, LoginConfig login_config)
        : IntegrationClient(std::move(options)), login_config_(std::move(login_config)) {}
    void request_token(const Strand& strand, Request request, client::Token known, Done done) const;

    const LoginConfig login_config_;
};

// Derives node attributes from the response of /v1/sys/seal-status. Their names match Nomad's.
Result<std::map<std::string, std::string>> vault_attributes(const std::string& cluster,
                                                            const std::string& parsed);

}  // namespace drover::agent
