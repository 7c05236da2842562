// SPDX-License-Identifier: Apache-2.0
// How a task of the mesh gets to this node's Consul agent: Envoy by a bootstrap file that the program
// `consul` writes, a native task by its environment.
#pragma once
#include <map>
#include <string>

#include "agent/integrations/consul/client.h"

namespace drover::model {
class Node;
}

namespace drover::agent {

// Where the agent reaches Consul's two ports: "host:port" or "unix:///path".
std::string consul_http_target(const ConsulClient& consul);
std::string consul_grpc_target(const ConsulClient& consul, const model::Node& node);

// What the task is given.
struct MeshAccess {
    std::map<std::string, std::string> env;
    std::map<std::string, std::string> files;  // texts by their names in secrets/
};

struct EnvoyStart {
    std::string proxy_id;
    std::string gateway;       // "ingress", "terminating", "mesh"; empty for a sidecar
    std::string grpc;          // where Envoy reaches Consul, in the form of a target
    std::string admin, ready;  // host:port that Envoy listens at
    std::string token;         // of the service; the agent's own never gets to a task
};
// Blocks.
Result<MeshAccess> envoy_bootstrap(const ConsulClient& consul, const model::Node& node,
                                   const EnvoyStart& start);

// `target`: where the task reaches Consul; `secrets`: its folder as it sees it. Blocks.
Result<MeshAccess> native_access(const ConsulClient& consul, const std::string& target,
                                 const std::string& secrets);

}  // namespace drover::agent
