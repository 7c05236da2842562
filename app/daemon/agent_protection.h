// SPDX-License-Identifier: Apache-2.0
// Handles security settings that are configured but would not be enforced. On its first start, an agent with
// such a setting refuses to run. An agent with existing state starts and logs errors, so that an upgrade
// cannot take a cluster down.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "jobspec/protective_settings.h"

namespace drover::server {
class KeystoreCipher;
}

namespace drover::daemon {

// Returns one message for each security setting that would not be enforced. Does not use the network.
std::vector<std::string> protection_problems(const agentconfig::AgentConfig& config,
                                             const jobspec::ProtectiveSwitches& switches);

// Reports `problems`, the security settings that would not be enforced. On the agent's first start they are
// returned as an error; on later starts they are only logged. Call this before the agent writes any state,
// since a first start is recognized by the lack of state.
Status check_protection(const agentconfig::AgentConfig& config, bool dev,
                        const std::vector<std::string>& problems);

// Creates the cipher that encrypts the root keys on disk, connecting to Vault if a `keyring` block says so.
// If that fails on an existing server whose keys are still unencrypted, logs the error and returns null, so
// that the server can start. Any other failure is returned.
Result<std::shared_ptr<server::KeystoreCipher>> open_keystore_cipher(const agentconfig::AgentConfig& config,
                                                                     bool dev);

// Returns a warning if the client's configured server addresses are ignored because the agent also runs a
// server. Returns "" otherwise.
std::string unused_servers_warning(const agentconfig::AgentConfig& config);

}  // namespace drover::daemon
