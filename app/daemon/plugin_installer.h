// SPDX-License-Identifier: Apache-2.0
// <data_dir>/install.sock, over which `plugin install` asks the local agent to try a plugin that the command
// has put into plugin_dir. Only the agent's user can connect, so it needs neither an ACL token nor the
// servers.
//
// A connection carries one JSON request and one JSON response. The request comes with the descriptor of the
// directory's lock, so the agent finishes or undoes the installation even if the command is killed.
#pragma once
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "agent/host/install_plan.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {

// Merges the files over the defaults, without validating anything that plugins do not depend on.
Result<agentconfig::AgentConfig> read_plugin_config(const std::vector<std::string>& paths, bool dev,
                                                    std::vector<std::string>& files);
std::string plugin_dir_of(const agentconfig::AgentConfig& config, const std::string& data_dir);

class PluginInstaller {
 public:
    struct Options {
        std::string data_dir;
        std::vector<std::string> config_paths;  // read for each installation, to get the current blocks
        bool dev = false;
        std::function<std::string()> plugin_dir;
    };
    // Serves one request at a time on its own thread. `host` must outlive the installer.
    static Result<std::unique_ptr<PluginInstaller>> start(Options options, agent::PluginHost& host);
    // Rolls back an installation that is in progress.
    ~PluginInstaller();

 private:
    PluginInstaller(Options options, agent::PluginHost& host) : options_(std::move(options)), host_(host) {}
    void serve();
    Result<std::string> handle(int connection);

    const Options options_;
    agent::PluginHost& host_;
    UniqueFd listener_;
    std::atomic<bool> stopping_ = false;
    std::thread thread_;
};

// Returns the data directories of this user's client agents that run in this mount and network namespace.
std::vector<std::string> find_local_agents();
// Returns the plugin_dir of the agent that uses `data_dir`, or NotFound if none is running.
Result<std::string> query_plugin_dir(const std::string& data_dir);
Result<agent::InstallOutcome> install_through_agent(const std::string& data_dir,
                                                    const agent::PluginDirectory& directory,
                                                    const agent::InstallRequest& request);

}  // namespace drover::daemon
