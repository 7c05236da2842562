// SPDX-License-Identifier: Apache-2.0
// The lifetime model for Vault responses: how long one is valid, and how it is extended. Pure.
#pragma once
#include <cstdint>
#include <string>

#include "proto/client/secrets.pb.h"

namespace drover::agent {

struct VaultResponse {
    std::string body;
    bool write = false;  // the request was a write
    // True for the KV secrets engine. Users choose its field names, so a field such as "ttl" is not a
    // lifetime.
    bool key_value = false;
    int64_t received_at = 0;  // unix ns
};

struct VaultLifetime {
    client::HeldAnswer secret;
    // True if repeating the request returns the same data, in which case the response need not be stored.
    bool repeatable = false;
};

// Determines how long a Vault response is valid. If the response states no lifetime, it is to be requested
// again every `poll_ns`.
VaultLifetime vault_lifetime(const VaultResponse& response, int64_t poll_ns);

// Returns when to renew the secret or request it again, in unix ns.
int64_t refresh_at(const client::HeldAnswer& secret);

}  // namespace drover::agent
