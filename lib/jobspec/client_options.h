// SPDX-License-Identifier: Apache-2.0
// The keys of `client.options` that drover supports, and the older names of its allow and deny lists.
#pragma once
#include <string>
#include <vector>

namespace drover::agentconfig {
class Client;
}

namespace drover::jobspec {

bool is_supported_option(const std::string& name);

// Stores each list under its current name, without white space. A deny list that has both names denies the
// entries of both. Call it on the merged configuration, before complete_plugin_blocks().
void normalize_list_options(agentconfig::Client& client);

// One message for each protective option that drover cannot enforce.
std::vector<std::string> unenforced_options(const agentconfig::Client& client);

}  // namespace drover::jobspec
