// SPDX-License-Identifier: Apache-2.0
// <data_dir>/client/servers: where the servers were when this client heard of them last, one host:port a
// line. So an agent that starts again finds its cluster, also when none of the servers in its
// configuration is left.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agent {

// None when nothing is known yet. What is no address is whoever's problem who asks it.
Result<std::vector<std::string>> load_servers(const std::string& client_dir);
Status save_servers(const std::string& client_dir, const std::vector<std::string>& servers);

class RemoteCluster;
// Gives `remote` the saved servers. Returns a function that saves a new list and passes it to `remote`.
std::function<void(std::vector<std::string>)> track_servers(const std::string& client_dir,
                                                            RemoteCluster& remote);

}  // namespace drover::agent
