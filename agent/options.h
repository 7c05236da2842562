// SPDX-License-Identifier: Apache-2.0
// The options with which the daemon starts and stops the client agent.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/fd.h"

namespace drover::agentconfig {
class AgentConfig;
}
namespace drover::http {
class Client;
}
namespace drover::model {
class MapValue;
class Node;
class NodeReport;
}  // namespace drover::model
namespace drover::ports {
class TaskSockets;
}

namespace drover::agent {

class ConsulClient;
class VaultClient;

// One `plugin "label" { args = [...] config { ... } }` block of the agent's configuration.
struct PluginBlock {
    std::string label;  // the name of the driver or of its executable
    std::vector<std::string> args;
    std::shared_ptr<const model::MapValue> config;  // null: no config block
    // Maps a path within `config` to its source location, such as "agent.hcl:29,5-23", for error messages.
    // The path "" stands for the whole block.
    std::map<std::string, std::string> config_places = {};
};

struct ClientOptions {
    std::shared_ptr<const agentconfig::AgentConfig> config;  // with all defaults applied
    std::string data_dir;  // an absolute path, either configured or created by -dev mode
    // If true, stop() also stops the tasks, plugins and logd, and removes the agent's directories.
    bool dev = false;
    // If true, the agent was started only to stop the node's tasks, and starts none.
    bool shutting_down = false;
    // The lock on the client's state directory. Set only if -dev created data_dir, in which case the agent
    // may delete the directory's contents.
    std::shared_ptr<UniqueFd> lock;

    // The node as fingerprinted and configured: Name, Datacenter, NodeClass, NodePool, Meta, Attributes,
    // Resources, NodeResources, ReservedResources, HTTPAddr, CgroupParent, NodeMaxAllocs... The agent fills
    // ID, SecretID, Drivers, the drivers' attributes, Status.
    std::shared_ptr<const model::Node> node;
    // The introduction token from -client-intro-token or the environment. If it is empty, the agent reads
    // intro_token.jwt in its state directory.
    std::string intro_token;

    std::string bundled_plugin_dir;  // <prefix>/lib/drover/plugins; its executables are always loaded
    std::string libexec_dir;         // <prefix>/libexec/drover, which holds drover-shim and drover-logd
    std::vector<PluginBlock> plugins;
    std::vector<std::string> config_paths;  // configuration files and directories, to hide from tasks
    // Consul clients by cluster name. If there is no "default" cluster, services with provider = "consul" are
    // registered in the built-in catalog.
    std::map<std::string, std::shared_ptr<const ConsulClient>> consuls;
    std::map<std::string, std::shared_ptr<const VaultClient>> vaults;  // by cluster name
    std::shared_ptr<ports::TaskSockets> sockets;                       // serves the Task API
    std::shared_ptr<const http::Client> peers;                         // for requests to other agents
    // Adds the agent's expiring certificates to a report for the leader. May be null.
    std::function<void(model::NodeReport&)> report_certificates;
};

// How the agent shuts down.
// Orderly: leaves tasks and plugins running, as kill -9 of the agent would.
// Dev: stops tasks and plugins, and removes all state.
// Node: stops them in order but keeps their state, so that the next agent starts them again.
enum class StopKind { Orderly, Dev, Node };

}  // namespace drover::agent
