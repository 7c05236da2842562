// SPDX-License-Identifier: Apache-2.0
// Client assertions (RFC 7523): signed JWTs with which the cluster authenticates to an OIDC provider.
#pragma once
#include <optional>
#include <string>

#include "jwt/keys.h"
#include "proto/model/login.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

// Fills in the defaults of the configuration's assertion and validates it. Reads no files.
Status complete_client_assertion(model::ACLAuthMethodConfig& config);

// Returns true if assertions are signed with the key that signs workload identities.
bool signs_with_cluster_key(const model::ACLAuthMethodConfig& config);

// Returns a new assertion. Reads the key and certificate files each time, so that they can be replaced.
// `cluster_key` must be set if signs_with_cluster_key().
Result<std::string> sign_client_assertion(Runtime& runtime, const model::ACLAuthMethodConfig& config,
                                          const std::optional<jwt::SigningKey>& cluster_key);

}  // namespace drover::server
