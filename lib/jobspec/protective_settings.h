// SPDX-License-Identifier: Apache-2.0
// Checks protective settings, which are those that restrict access or protect data. If drover cannot enforce
// such a setting, that is an error, whereas other unsupported settings are only listed as ignored. See
// docs/operating/agent.md#protective-settings.
#pragma once
#include <map>
#include <string>
#include <vector>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::jobspec {

// Finds boolean security settings that one configuration file enables and a later file or flag disables.
class ProtectiveSwitches {
 public:
    // Records the settings from one source: a configuration file or the command-line flags. Add the sources
    // in the order in which they are merged. Do not add the built-in defaults.
    void add(const std::string& source, const agentconfig::AgentConfig& layer);
    std::vector<std::string> conflicts() const;

 private:
    std::map<std::string, std::string> enabled_by_, disabled_by_;  // setting -> the file or flag that set it
};

// Returns one message for each security setting that drover cannot enforce. Client and server settings count
// only if that role is enabled. `keyring` blocks are checked separately, by the server.
std::vector<std::string> unenforced_settings(const agentconfig::AgentConfig& config);

struct UiPolicy {
    // Allowed sources for each Content-Security-Policy directive, such as "img-src".
    std::map<std::string, std::string> sources;
    std::vector<std::string> problems;  // an error message for each invalid directive, which `sources` omits
};
UiPolicy read_ui_policy(const agentconfig::AgentConfig& config);

}  // namespace drover::jobspec
