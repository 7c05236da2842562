// SPDX-License-Identifier: Apache-2.0
// VaultClient: questions to one Vault (or OpenBao), as a `vault` block of the configuration names it.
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
    // Those that are enabled, by the names that jobs have for them. InvalidArgument: a block cannot be used.
    using All = std::map<std::string, std::shared_ptr<const VaultClient>>;
    static Result<All> create(const agentconfig::AgentConfig& config);

    void login(const Strand& strand, const Login& login, Done done) const override;
    void renew(const Strand& strand, const client::Token& token, Done done) const override;
    void renew_secret(const Strand& strand, const client::Token& token, const client::HeldAnswer& secret,
                      LeaseDone done) const override;
    void revoke(const Strand& strand, const client::Token& token,
                std::function<void(Status)> done) const override;

    // The namespace's header; none for the one at the top.
    static http::Headers in_space(const std::string& space);

 private:
    struct Own {
        std::string name;         // of the cluster: "default"
        std::string login_path;   // "/v1/auth/jwt-nomad/login"
        std::string role, space;  // of tasks that name none
    };
    VaultClient(Options options, Own own) : IntegrationClient(std::move(options)), own_(std::move(own)) {}
    void ask_token(const Strand& strand, Request request, client::Token known, Done done) const;

    const Own own_;
};

// What it says at /v1/sys/seal-status, as attributes of the node with Nomad's names. Pure.
Result<std::map<std::string, std::string>> vault_attributes(const std::string& cluster,
                                                            const std::string& said);

}  // namespace drover::agent
