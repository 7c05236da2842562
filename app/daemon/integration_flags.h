// SPDX-License-Identifier: Apache-2.0
// The agent's flags for Consul and Vault.
#pragma once
#include <string>
#include <vector>

#include "daemon/agent_flags.h"

namespace google::protobuf {
class FieldDescriptor;
class Message;
}  // namespace google::protobuf

namespace drover::daemon {

// A -consul-KEY or -vault-KEY flag, which sets a key of the default cluster's block.
struct IntegrationFlag {
    std::string name, help;
    const google::protobuf::FieldDescriptor* key;

    // Returns the block that holds `key`, and adds it if necessary.
    google::protobuf::Message* block(agentconfig::AgentConfig& config) const;
};
const std::vector<IntegrationFlag>& integration_flags();

// Applies -dev-connect, -dev-consul and -dev-vault to the defaults, which files and other flags override.
void apply_dev_integrations(const AgentFlags& flags, agentconfig::AgentConfig& defaults);

}  // namespace drover::daemon
