// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/vault/client.h"

#include "agent/integrations/common/lease.h"
#include "agent/integrations/vault/options.h"
#include "base/clock.h"
#include "http/url.h"
#include "model/json/json.h"
#include "proto/agent/config.pb.h"
#include "proto/client/secrets.pb.h"
#include "proto/vault/api.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultCluster = "default";
constexpr const char* kDefaultMethod = "jwt-nomad";

// Returns the error for an unparsable response. It is retryable, because the response may have come from a
// proxy in front of Vault.
Error malformed(const Error& why) {
    return {Code::Internal, "malformed response from Vault: " + why.message(), Retry::Yes};
}

std::string cluster_of(const agentconfig::Vault& block) {
    return block.name().empty() ? kDefaultCluster : block.name();
}

}  // namespace

Result<VaultClient::All> VaultClient::create(const agentconfig::AgentConfig& config) {
    All all;
    for (auto block : config.vault()) {
        if (!block.enabled()) continue;
        DROVER_TRY(auto options, vault_options(block));
        const auto method = vault_path(block.jwt_auth_backend_path());
        LoginConfig login_config{
            .name = cluster_of(block),
            .login_path =
                fmt::format("/v1/auth/{}/login", http::escape_path(method.empty() ? kDefaultMethod : method)),
            .role = block.create_from_role(),
            .space = block.namespace_()};
        const auto name = login_config.name;
        all[name] =
            std::shared_ptr<const VaultClient>(new VaultClient(std::move(options), std::move(login_config)));
    }
    return all;
}

http::Headers VaultClient::namespace_header(const std::string& space) {
    if (space.empty()) return {};
    return {{"X-Vault-Namespace", space}};
}

void VaultClient::request_token(const Strand& strand, Request request, client::Token known, Done done) const {
    request.headers = namespace_header(known.space());
    call(strand, std::move(request),
         [known = std::move(known), done = std::move(done)](const Result<http::Response>& response) mutable {
             if (!response) return done(response.error());
             vault::Answer parsed;
             if (auto read = model::json::decode(response->body, parsed); !read)
                 return done(malformed(read.error()));
             const auto& auth = parsed.auth();
             if (auth.client_token().empty())
                 return done(make_error(Code::InvalidArgument, "Vault returned {} without a token{}{}",
                                        response->status, parsed.errors().empty() ? "" : ": ",
                                        vault_errors(response->body)));
             known.set_secret(auth.client_token());
             auto& lease = *known.mutable_lease();
             lease.Clear();  // drops the clock of the previous lease
             lease.set_since(unix_now());
             lease.set_length(seconds(auth.lease_duration()));
             lease.set_renewable(auth.renewable());
             if (known.first_length() == 0) known.set_first_length(lease.length());
             done(std::move(known));
         });
}

void VaultClient::login(const Strand& strand, const Login& login, Done done) const {
    vault::Login body;
    body.set_role(login.role.empty() ? login_config_.role : login.role);
    body.set_jwt(login.identity);
    client::Token token;
    token.set_issuer("vault/" + login_config_.name);
    token.set_space(login.space.empty() ? login_config_.space : login.space);
    request_token(strand,
                  {.method = "POST", .path = login_config_.login_path, .body = model::json::encode(body)},
                  std::move(token), std::move(done));
}

void VaultClient::renew(const Strand& strand, const client::Token& token, Done done) const {
    request_token(
        strand,
        {.method = "POST", .path = "/v1/auth/token/renew-self", .body = "{}", .token = token.secret()}, token,
        std::move(done));
}

void VaultClient::renew_secret(const Strand& strand, const client::Token& token,
                               const client::HeldAnswer& secret, LeaseDone done) const {
    if (!secret.auth_token().empty()) {
        auto issued = token;
        issued.set_secret(secret.auth_token());
        return renew(strand, issued, [done = std::move(done)](const Result<client::Token>& renewed) {
            if (!renewed) return done(renewed.error());
            done(renewed->lease());
        });
    }
    vault::LeaseRenewal body;
    body.set_lease_id(secret.lease_id());
    call(strand,
         {.method = "PUT",
          .path = "/v1/sys/leases/renew",
          .body = model::json::encode(body),
          .token = token.secret(),
          .headers = namespace_header(token.space())},
         [done = std::move(done)](const Result<http::Response>& response) {
             if (!response) return done(response.error());
             vault::Answer renewed;
             if (auto read = model::json::decode(response->body, renewed); !read)
                 return done(malformed(read.error()));
             done(make_lease(unix_now(), seconds(renewed.lease_duration()), renewed.renewable()));
         });
}

void VaultClient::revoke(const Strand& strand, const client::Token& token,
                         std::function<void(Status)> done) const {
    call(strand,
         {.method = "POST",
          .path = "/v1/auth/token/revoke-self",
          .body = "{}",
          .token = token.secret(),
          .headers = namespace_header(token.space())},
         [done = std::move(done)](const Result<http::Response>& response) {
             // PermissionDenied means that the token is already invalid.
             const bool gone = response || response.error().code() == Code::PermissionDenied;
             done(gone ? Status() : Status(response.error()));
         });
}

Result<std::map<std::string, std::string>> vault_attributes(const std::string& cluster,
                                                            const std::string& text) {
    vault::SealStatus parsed;
    DROVER_CHECK(model::json::decode(text, parsed).context("decode Vault's seal status"));
    if (parsed.version().empty())
        return make_error(Code::FailedPrecondition, "the server at Vault's address reports no version");
    if (parsed.sealed() || !parsed.initialized()) return make_error(Code::Unavailable, "Vault is sealed");
    const std::string prefix = cluster == kDefaultCluster ? "vault." : fmt::format("vault.{}.", cluster);
    std::map<std::string, std::string> out{{prefix + "accessible", "true"},
                                           {prefix + "version", parsed.version()},
                                           {prefix + "cluster_id", parsed.cluster_id()},
                                           {prefix + "cluster_name", parsed.cluster_name()}};
    std::erase_if(out, [](const auto& entry) { return entry.second.empty(); });
    return out;
}

}  // namespace drover::agent
