// SPDX-License-Identifier: Apache-2.0
// Reads the `keyring` blocks of the agent's configuration (docs/operating/keystore.md).
#pragma once
#include <string>
#include <vector>

#include "server-lite/keyring/transit.h"

namespace drover::server {

struct TransitKey {
    std::string path;  // the Vault transit key, in the form MOUNT/NAME
    VaultAccess vault;
    bool active = false;  // inactive keys only decrypt
    bool renew_token = true;
};

// Returns the configured Vault transit keys. At most one is active; if none is, the keystore is unencrypted.
// Reads environment variables, but does not contact Vault.
Result<std::vector<TransitKey>> read_keyring_blocks(const agentconfig::AgentConfig& config);

}  // namespace drover::server
