// SPDX-License-Identifier: Apache-2.0
// This server's view of the gossip pool: the tags that it advertises, and the other servers and regions.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::model {
class ServerMembers;
}

namespace drover::server {

struct Core;
namespace gossip {
class Gossip;
}

// Call once the cluster RPC is listening. Gossip stays off if addresses.serf is empty, or if its port is in
// use and this server is configured to run alone.
Result<std::unique_ptr<gossip::Gossip>> start_gossip(const Core& core);

// Returns the members for `server members`, this server first.
model::ServerMembers server_members(const Core& core);
// Returns the regions that have a live server, sorted. Always includes the local region.
std::vector<std::string> known_regions(const Core& core);
// Returns the RPC addresses of another region's live servers. The error lists the known regions, or that
// region's failed servers.
Result<std::vector<std::string>> servers_of_region(const Core& core, const std::string& region);

}  // namespace drover::server
