// SPDX-License-Identifier: Apache-2.0
// This server among the others: what it tells of itself by gossip, and what it knows of them.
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

// Begins when the cluster RPC can be reached. Null without an address for it (addresses.serf), and when
// its port is taken on a machine where nothing asks for other servers: as long as there is one server,
// nobody needs it.
Result<std::unique_ptr<gossip::Gossip>> start_gossip(const Core& core);

// As `server members` shows them, this one first.
model::ServerMembers server_members(const Core& core);
// Those with a server that is alive, sorted; this server's own is always among them.
std::vector<std::string> known_regions(const Core& core);
// Where the living servers of another region are reached (host:port of the cluster RPC). The error says which
// regions there are, or which servers of this one are gone.
Result<std::vector<std::string>> servers_of_region(const Core& core, const std::string& region);

}  // namespace drover::server
