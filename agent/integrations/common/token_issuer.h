// SPDX-License-Identifier: Apache-2.0
// The interface for exchanging a workload identity for a Vault or Consul token.
#pragma once
#include <functional>
#include <string>

#include "agent/common/strand.h"
#include "base/result.h"

namespace drover::client {
class HeldAnswer;
class Lease;
class Token;
}  // namespace drover::client

namespace drover::agent {

// Issues, renews and revokes tokens. Thread-safe. Each method calls `done` once, asynchronously, on the given
// strand, and reports the same errors as IntegrationClient::call().
class TokenIssuer {
 public:
    virtual ~TokenIssuer() = default;

    struct Login {
        std::string identity;  // the signed workload identity (a JWT)
        std::string role;      // Vault role or Consul auth method
        std::string space;     // the issuer's namespace
        std::string purpose;   // recorded in the token's metadata
    };
    using Done = std::function<void(Result<client::Token>)>;
    virtual void login(const Strand& strand, const Login& login, Done done) const = 0;
    virtual void renew(const Strand& strand, const client::Token& token, Done done) const = 0;
    // renew_secret() extends the lease of a secret that was obtained with `token`. Only Vault has such
    // secrets.
    using LeaseDone = std::function<void(Result<client::Lease>)>;
    virtual void renew_secret(const Strand& strand, const client::Token& token,
                              const client::HeldAnswer& secret, LeaseDone done) const;
    // Revokes the token. A token that is already invalid counts as a success.
    virtual void revoke(const Strand& strand, const client::Token& token,
                        std::function<void(Status)> done) const = 0;
};

}  // namespace drover::agent
