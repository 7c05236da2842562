// SPDX-License-Identifier: Apache-2.0
// This server's view of the gossip pool: the tags that it advertises, and the other servers and regions.
#pragma once
#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::model {
class ServerMembers;
}

namespace drover::server {

class Replica;
namespace gossip {
class Gossip;
}

class Membership {
 public:
    explicit Membership(const Replica& replica);
    ~Membership();

    // Call once the cluster RPC is listening. Gossip stays off if addresses.serf is empty, or if its port is
    // in use and this server is configured to run alone.
    Status start_gossip();
    void stop_gossip();                                 // call only once no other thread uses this object
    gossip::Gossip* gossip() const { return gossip_; }  // null while gossip is off

    // Returns the members for `server members`, this server first.
    model::ServerMembers members() const;
    // Returns this region's members, with one for each server ID and without removed machines.
    model::ServerMembers servers() const;
    // Returns the regions that have a live server, sorted. Always includes the local region.
    std::vector<std::string> regions() const;
    // Returns the RPC addresses of another region's live servers. The error lists the known regions, or that
    // region's failed servers.
    Result<std::vector<std::string>> servers_in(const std::string& region) const;

 private:
    std::vector<std::string> lost_region_addresses() const;

    const Replica& replica_;
    std::unique_ptr<gossip::Gossip> owned_gossip_;
    std::atomic<gossip::Gossip*> gossip_ = nullptr;  // atomic, since RPCs read it while gossip starts
};

}  // namespace drover::server
