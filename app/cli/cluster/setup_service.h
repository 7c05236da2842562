// SPDX-License-Identifier: Apache-2.0
// Runs the local agent as a systemd service or, without systemd, as a background process.
#pragma once
#include <optional>
#include <string>

#include "base/launch.h"
#include "cli/cluster/setup_config.h"

namespace drover::cli {

// Returns true if drover.service is the way to run an agent with this configuration directory.
bool runs_under_systemd(const ConfigDirectory& directory);

class AgentService {
 public:
    // Both arguments must outlive this object.
    AgentService(const ConfigDirectory& directory, const agentconfig::AgentConfig& config)
        : directory_(directory), config_(config) {}

    // Checks that a new agent could start. Changes nothing.
    Status check() const;
    // Returns the user that the agent runs as, and creates that user if necessary.
    Result<Owner> ensure_user() const;
    // Writes the systemd unit if there is none, and the drop-in for a server without a client.
    Status install() const;
    // Starts the agent. If it is running, makes it reload its certificate instead.
    Status start() const;
    // Waits until a server has a leader, and a client has registered.
    Status wait_until_healthy() const;
    // Returns a sentence that tells the user how the agent runs.
    std::string describe() const;

    // Starts an agent with `extra_config` that dies with this process, and holds `lock_fd` until then.
    Result<Launched> launch_temporary(const std::string& extra_config, int lock_fd) const;
    // Returns an error with the last output of an agent that has exited.
    Error exit_error() const;
    daemon::AgentEndpoint socket() const;

 private:
    bool is_unprivileged() const;
    std::optional<pid_t> listening_pid() const;
    // Returns AlreadyExists while a background agent runs.
    Result<UniqueFd> lock_pid_file() const;
    Result<UniqueFd> open_data_file(std::string_view name, int flags) const;
    Result<Launched> launch_agent(Launch how, int lock_fd) const;

    const ConfigDirectory& directory_;
    const agentconfig::AgentConfig& config_;
};

}  // namespace drover::cli
