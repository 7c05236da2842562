// SPDX-License-Identifier: Apache-2.0
// Configures service mesh tasks to reach the node's Consul agent: a bootstrap file for Envoy, and environment
// variables for Connect-native tasks.
#pragma once
#include <map>
#include <string>

#include "agent/integrations/consul/client.h"

namespace drover::model {
class Node;
}

namespace drover::agent {

// These return Consul's HTTP and gRPC addresses as "host:port" or "unix:///path".
std::string consul_http_target(const ConsulClient& consul);
std::string consul_grpc_target(const ConsulClient& consul, const model::Node& node);

// The environment variables and files that the task receives.
struct MeshAccess {
    std::map<std::string, std::string> env;
    std::map<std::string, std::string> files;  // content by file name in secrets/
};

struct EnvoyStart {
    std::string proxy_id;
    std::string gateway;       // "ingress", "terminating", "mesh"; empty for a sidecar
    std::string grpc;          // Consul's gRPC address as Envoy sees it
    std::string admin, ready;  // Envoy's listen addresses, as host:port
    std::string token;         // the service's Consul token; tasks never get the agent's token
};
// Runs `consul connect envoy -bootstrap`. Blocks.
Result<MeshAccess> envoy_bootstrap(const ConsulClient& consul, const model::Node& node,
                                   const EnvoyStart& start);

// Returns the environment and TLS files for a Connect-native task. `target` is Consul's address and `secrets`
// is the secrets directory, both as the task sees them. Blocks.
Result<MeshAccess> native_access(const ConsulClient& consul, const std::string& target,
                                 const std::string& secrets);

}  // namespace drover::agent
