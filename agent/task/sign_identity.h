// SPDX-License-Identifier: Apache-2.0
// Requests workload identities (JWTs) from the servers. Each call signs a new one; nothing is cached.
#pragma once
#include <functional>
#include <string>

#include "agent/common/identity.h"
#include "ports/cluster_port.h"

namespace drover::model {
class Service;
}

namespace drover::agent {

struct TaskContext;

struct SignedIdentity {
    std::string token;
    int64_t ttl_ns = 0;  // 0 if the token is valid for the allocation's lifetime
};
using OnSigned = std::function<void(Result<SignedIdentity>)>;  // called once, on any thread

// Asks the servers to sign one of the task's workload identities. `identity` is "default", the name of an
// `identity` block, "vault_CLUSTER" or "consul_CLUSTER". For Vault and Consul, the audience and TTL come from
// the servers' configuration. Errors marked `Retry::Yes` are transient.
void sign_task_identity(ports::ClusterPort& cluster, const TaskContext& task, const std::string& identity,
                        OnSigned done);

// Signs the identity with which a service logs in to Consul.
void sign_service_identity(ports::ClusterPort& cluster, const Identity& node, const std::string& alloc_id,
                           const model::Service& service, OnSigned done);

// Adapts a callback that does not need the TTL.
OnSigned token_only(std::function<void(Result<std::string>)> done);

}  // namespace drover::agent
