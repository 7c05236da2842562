// SPDX-License-Identifier: Apache-2.0
// The configuration of the built-in `bridge` network mode.
#pragma once
#include "agent/network/cni.h"

namespace drover::agentconfig {
class Client;
}

namespace drover::agent {

net::Bridge bridge_of(const agentconfig::Client& client);
// Requests the bridge of a restricted namespace.
net::Bridge tenant_bridge_of(const agentconfig::Client& client, const std::string& job_namespace);
// Lets any user ping and listen on low ports. Containers in user namespaces cannot set this themselves.
Status open_network_to_all_users(const std::string& netns);

// The equivalent CNI configuration, with which Nomad and earlier versions of drover create bridge networks.
cni::Config bridge_config(const agentconfig::Client& client);

// Removes the two rules that earlier versions added to those of the CNI plugins. Idempotent.
Status remove_cni_bridge_rules(const cni::Config& config, const cni::Json& result,
                               const std::string& alloc_id);

}  // namespace drover::agent
