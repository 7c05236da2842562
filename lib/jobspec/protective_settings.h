// SPDX-License-Identifier: Apache-2.0
// Checks protective settings: those that restrict access or protect data. Unlike other unsupported keys,
// which are listed as ignored, one that drover cannot enforce is reported as an error
// (docs/operating/agent.md#protective-settings).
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
    // Records the settings of one configuration file, or of the flags. Call it in the order in which they are
    // merged, and not for the built-in defaults.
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
    std::vector<std::string> problems;  // one for each invalid directive, which is omitted
};
UiPolicy read_ui_policy(const agentconfig::AgentConfig& config);

}  // namespace drover::jobspec
