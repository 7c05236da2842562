// SPDX-License-Identifier: Apache-2.0
// Determines the servers that must be upgraded before the cluster can raise its feature level. Combines the
// replicated log's members, the gossip members and the servers stored in the cluster's state.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "proto/model/model.pb.h"
#include "proto/raft/feature_level.pb.h"
#include "server-lite/log/consensus.h"

namespace drover::server {

inline constexpr size_t kKnownServersMax = 256;

struct ServerSources {
    std::vector<cmd::KnownServer> stored;
    std::vector<model::AgentMember> members;  // gossip members in this region
    std::vector<raft::Peer> peers;            // voters and non-voters
    std::map<std::string, uint32_t> probed;   // feature levels from the leader's health probes, by server ID
};

std::string member_tag(const model::AgentMember& member, const std::string& name);  // empty if missing
uint32_t announced_level(const model::AgentMember& member);
std::string member_rpc_address(const model::AgentMember& member);

// Returns one member for each server ID, since a renamed or copied server leaves several. Prefers a live
// member, and then the one at the peer's address.
std::vector<model::AgentMember> one_member_per_server(const std::vector<model::AgentMember>& members,
                                                      const std::vector<raft::Peer>& peers);

// Returns the known servers, oldest first. A server that is not in `sources.peers` is dropped when it has
// left the gossip pool, when a peer has taken its name or address, or when the list exceeds kKnownServersMax.
std::vector<cmd::KnownServer> merge_known_servers(const ServerSources& sources);

}  // namespace drover::server
