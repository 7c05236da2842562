// SPDX-License-Identifier: Apache-2.0
// The workload identities for Vault and Consul that the server configuration defines.
#pragma once
#include <map>
#include <string>

#include "proto/model/model.pb.h"

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::server {

struct DefaultIdentity {
    model::WorkloadIdentity identity;
    std::map<std::string, std::string> extra_claims;  // not yet interpolated
    bool ttl_configured = false;
};

DefaultIdentity default_vault_identity(const agentconfig::AgentConfig& config, const std::string& cluster);
DefaultIdentity default_task_identity(const agentconfig::AgentConfig& config, const std::string& cluster);
DefaultIdentity default_service_identity(const agentconfig::AgentConfig& config, const std::string& cluster);

// Copies default identities that set `env` or `file` into the tasks that use them, so that clients deliver
// them like any `identity` block. Other defaults stay out of the job, and follow configuration changes.
void add_exposed_identities(const agentconfig::AgentConfig& config, model::Job& job);

}  // namespace drover::server
