// SPDX-License-Identifier: Apache-2.0
// Stores the last known server addresses in <data_dir>/client/servers, one host:port per line. A restarted
// agent thus finds its cluster even if all configured servers have been replaced.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::agent {

// Returns the saved server addresses without validating them, or an empty list if none were saved.
Result<std::vector<std::string>> load_servers(const std::string& client_dir);
Status save_servers(const std::string& client_dir, const std::vector<std::string>& servers);

// See model/lineage.h. Empty if the client has followed no restore.
std::string load_lineage(const std::string& client_dir);

class RemoteCluster;
// Gives `remote` the saved servers. Returns a function that saves a new list and passes it to `remote`.
std::function<void(std::vector<std::string>)> track_servers(const std::string& client_dir,
                                                            RemoteCluster& remote);

}  // namespace drover::agent
