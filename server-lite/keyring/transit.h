// SPDX-License-Identifier: Apache-2.0
// The Vault requests that protect the keystore and backups. All of them block.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "http/canceller.h"
#include "http/tls.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::server {

struct VaultAccess {
    std::string address, token, namespace_name;
    http::TlsOptions tls;
    http::Canceller* canceller = nullptr;
};

// Returns the settings of the default `vault` block, completed from the environment.
Result<VaultAccess> default_vault(const agentconfig::AgentConfig& config);

// Encrypt and decrypt with Vault's transit engine. `key` names the transit key in the form MOUNT/NAME.
Result<std::string> transit_encrypt(const VaultAccess& vault, const std::string& key, std::string_view bytes);
Result<std::string> transit_decrypt(const VaultAccess& vault, const std::string& key,
                                    std::string_view ciphertext);

// Returns the token's new TTL in seconds, or 0 if it is not renewable.
Result<int64_t> renew_vault_token(const VaultAccess& vault);

}  // namespace drover::server
