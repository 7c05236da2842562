// SPDX-License-Identifier: Apache-2.0
// Settings that restrict access or protect data. Each is enforced or reported as a problem, never only listed
// among the ignored keys (docs/operating/agent.md#protective-settings).
#pragma once
#include <map>
#include <string>
#include <vector>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::jobspec {

// Finds protective booleans that one file enables and a later file or flag disables.
class ProtectiveSwitches {
 public:
    // Call it in merge order, and not for the defaults.
    void add(const std::string& source, const agentconfig::AgentConfig& layer);
    std::vector<std::string> conflicts() const;

 private:
    std::map<std::string, std::string> enabled_by_, disabled_by_;  // sources by key
};

// One message for each protective setting of an enabled role that drover cannot enforce. The `keyring` blocks
// are the server's to check.
std::vector<std::string> unenforced_settings(const agentconfig::AgentConfig& config);

struct UiPolicy {
    std::map<std::string, std::string> sources;  // by directive, such as "img-src"
    std::vector<std::string> problems;           // one for each invalid directive, which is omitted
};
UiPolicy read_ui_policy(const agentconfig::AgentConfig& config);

}  // namespace drover::jobspec
