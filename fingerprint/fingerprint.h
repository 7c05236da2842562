// SPDX-License-Identifier: Apache-2.0
// What this machine is, as a model::Node: attributes, resources, topology, networks, with the agent's
// configuration applied. Called by the agent's main at start and on SIGHUP. Reads /proc, /sys, /etc and
// netlink, and in a cloud asks its metadata service; never writes, takes a few tens of milliseconds.
#pragma once
#include <memory>
#include <string>

#include "base/result.h"

namespace drover::agentconfig {
class AgentConfig;
}
namespace drover::model {
class Node;
}

namespace drover::fingerprint {

// InvalidArgument: the client's part says what would be wrong on any machine, such as a bad list of cores. node_from()
// asks this too.
Status check_config(const agentconfig::AgentConfig& config);

enum class Clouds { Skip, Ask };  // where the firmware names one

// `config` with its defaults filled in. Left to the agent: ID, SecretID, Drivers and drivers' attributes,
// Status. Errors: only what the configuration says wrongly (an interface that does not exist, a bad list of
// cores); what cannot be detected is a warning in the log and stays out of the node.
Result<std::shared_ptr<const model::Node>> node_from(const agentconfig::AgentConfig& config,
                                                     const std::string& data_dir,
                                                     Clouds clouds = Clouds::Skip);

// Looks again at what changes on a running machine: addresses, cores, memory, huge pages and RDMA ports.
class Refresher {
 public:
    // `root` precedes /proc and /sys, for tests.
    explicit Refresher(const agentconfig::AgentConfig& config, std::string root = "");
    // Updates a result of node_from(), and returns true if it has changed. Blocks.
    bool refresh(model::Node& node);

 private:
    void refresh_addresses(model::Node& node);
    bool refresh_memory(model::Node& node) const;
    void refresh_cores(model::Node& node) const;

    const agentconfig::AgentConfig& config_;
    const std::string root_;
    std::string online_cores_;
    bool had_usable_address_ = false;
    bool advertises_own_address_ = false;  // and the agent would also respond at another one
};

// "v1:<number>" over all that is not unique to the node: to be computed again when attributes have changed.
std::string computed_class(const model::Node& node);

// Names what this machine lacks for isolation level restricted, apart from bridges. Empty if nothing.
std::string missing_for_restricted();

}  // namespace drover::fingerprint
