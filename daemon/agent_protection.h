// SPDX-License-Identifier: Apache-2.0
// Keeps an agent from running with less protection than its configuration asks for. A first start is refused.
// An agent with existing state starts and logs errors, so that an upgrade takes no cluster down.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "jobspec/protective_settings.h"

namespace drover::server {
class KeystoreCipher;
}

namespace drover::cli {

// One message for each protective setting that would not be enforced. Makes no request.
std::vector<std::string> protection_problems(const agentconfig::AgentConfig& config,
                                             const jobspec::ProtectiveSwitches& switches);

// Fails on a first start, and logs the problems otherwise. Call it before the agent writes any state.
Status check_protection(const agentconfig::AgentConfig& config, bool dev,
                        const std::vector<std::string>& problems);

// Connects to Vault if the `keyring` blocks ask for it. If that fails, an existing server whose keystore is
// not encrypted yet logs the error and gets null.
Result<std::shared_ptr<server::KeystoreCipher>> open_keystore_cipher(const agentconfig::AgentConfig& config,
                                                                     bool dev);

// Empty unless the client has server addresses that it does not use.
std::string unused_servers_warning(const agentconfig::AgentConfig& config);

}  // namespace drover::cli
