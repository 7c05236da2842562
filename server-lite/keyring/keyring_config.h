// SPDX-License-Identifier: Apache-2.0
// Reads the `keyring` blocks of the agent's configuration (docs/operating/keystore.md).
#pragma once
#include <string>
#include <vector>

#include "server-lite/keyring/transit.h"

namespace drover::server {

struct TransitKey {
    std::string path;  // MOUNT/NAME
    VaultAccess vault;
    bool active = false;  // inactive keys only decrypt
    bool renew_token = true;
};

// At most one key is active; none means an unencrypted keystore. Reads the environment, and makes no request.
Result<std::vector<TransitKey>> read_keyring_blocks(const agentconfig::AgentConfig& config);

}  // namespace drover::server
