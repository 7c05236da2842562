// SPDX-License-Identifier: Apache-2.0
// Generates cluster.hcl, and computes the configuration that the agent will have with it.
#pragma once
#include <string>
#include <utility>
#include <vector>

#include "daemon/enrollment.h"

namespace drover::cli {

inline constexpr std::string_view kDefaultConfigDir = "/etc/drover.d";

// The files of a configuration directory, which need not exist.
struct ConfigDirectory {
    static Result<ConfigDirectory> read(const std::string& path);

    std::string cluster_file() const;
    // Merges the files over the defaults.
    agentconfig::AgentConfig merged() const;
    // Returns the validated configuration with complete addresses. `cluster_hcl` is a file to add, if any.
    // Fails if a file that is loaded later would override it.
    Result<agentconfig::AgentConfig> effective(const std::string& cluster_hcl = "") const;

    std::string path;
    std::vector<std::pair<std::string, agentconfig::AgentConfig>> files;  // in the order of loading
};

struct MachineSettings {
    bool server = false, client = false;
    bool log_to_file = false;
    std::string advertise;  // from the command line; overrides the configuration
    std::string detected;   // the local address that reaches the cluster, if known
};

// Returns the text of cluster.hcl. Keeps the addresses and log settings of the `existing` configuration.
Result<std::string> render_cluster_config(const agentconfig::AgentConfig& existing,
                                          const MachineSettings& machine,
                                          const cluster::EnrollResponse& cluster);

}  // namespace drover::cli
