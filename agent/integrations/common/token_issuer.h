// SPDX-License-Identifier: Apache-2.0
// TokenIssuer: a neighbour that gives tasks tokens for who they are.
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

// Any thread. `done` is called on the strand, once, never inside the call. Errors are a Neighbour's.
class TokenIssuer {
 public:
    virtual ~TokenIssuer() = default;

    struct Login {
        std::string identity;  // signed by the servers: which task of which job this is
        std::string role;      // what the issuer has to say about it; of Consul: its auth method
        std::string space;     // the issuer's namespace
        std::string purpose;   // for the issuer's own records
    };
    using Done = std::function<void(Result<client::Token>)>;
    virtual void login(const Strand& strand, const Login& login, Done done) const = 0;
    virtual void renew(const Strand& strand, const client::Token& token, Done done) const = 0;
    // Extends the lease of a secret that `token` requested. Only Vault has such secrets.
    using LeaseDone = std::function<void(Result<client::Lease>)>;
    virtual void renew_secret(const Strand& strand, const client::Token& token,
                              const client::HeldAnswer& secret, LeaseDone done) const;
    // Nobody can use it after that. Fine when it has ended already.
    virtual void revoke(const Strand& strand, const client::Token& token,
                        std::function<void(Status)> done) const = 0;
};

}  // namespace drover::agent
