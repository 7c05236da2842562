// SPDX-License-Identifier: Apache-2.0
// Gossip membership operations (/v1/agent/join, force-leave, keyring), which the HTTP API calls on the server
// in the same process. Thread-safe; calls block until the other servers respond.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::ports {

struct GossipKeys {
    std::map<std::string, int> keys;  // base64 key -> number of servers that have it
    int servers = 0;
};

class MembersPort {
 public:
    virtual ~MembersPort() = default;
    // Joins the servers at `addresses` and returns how many were joined. Fails if none could be joined.
    virtual Result<int> join(const std::vector<std::string>& addresses) = 0;
    // Marks the server `name` ("NODE.REGION") as having left. With `prune`, removes it from the member list
    // instead.
    virtual Status force_leave(const std::string& name, bool prune) = 0;
    // Runs `action` (list, install, use or remove) on all servers. An error names those that failed.
    virtual Result<GossipKeys> keyring(const std::string& action, const std::string& key) = 0;
};

}  // namespace drover::ports
