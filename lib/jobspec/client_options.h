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

// Renames allow and deny list options that use a deprecated name, and removes white space from their values.
// If a deny list is set under both its old and its current name, the entries are combined. Call it on the
// merged configuration, before complete_plugin_blocks().
void normalize_list_options(agentconfig::Client& client);

// Returns one message for each security-related key in `client.options` that drover cannot enforce.
std::vector<std::string> unenforced_options(const agentconfig::Client& client);

}  // namespace drover::jobspec
