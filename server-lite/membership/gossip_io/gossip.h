// SPDX-License-Identifier: Apache-2.0
// Runs this server's gossip pools on one UDP and TCP port. The LAN pool has the servers of its region, and
// the WAN pool those of all regions. A server joins the WAN pool, and discovers its LAN peers there. All work
// runs on one dedicated thread; call the public methods from any other.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "ports/members_port.h"
#include "proto/gossip/gossip.pb.h"

namespace drover::cluster {
class GossipKeySet;
}

namespace drover::server::gossip {

struct Options {
    std::string bind_host;
    uint16_t port = 4648;   // 0 picks a free port
    std::string advertise;  // host:port at which other servers reach this one
    std::string name, region;
    // Returns this server's tags; called every few seconds. Servers with the same "region" tag but different
    // "cluster" tags reject each other.
    std::function<std::map<std::string, std::string>()> tags;
    std::string dir;                      // stores the keys and the peers to rejoin; empty: nothing is stored
    std::string encrypt;                  // the gossip key, in base64
    std::vector<std::string> start_join;  // tried once; start() fails if no join succeeds
    std::vector<std::string> retry_join;  // tried until a join succeeds
    int64_t retry_interval_ns = 0;
    int64_t retry_max = 0;  // maximum attempts; 0: unlimited
    bool rejoin_after_leave = false;
    std::function<void()> give_up;  // called on the gossip thread after retry_max attempts
    std::function<void()> changed;  // called on the gossip thread when members() changes
    // Both are optional, and are called on the gossip thread.
    std::function<bool(std::string_view machine, std::string_view id)> is_removed;  // see Pool::set_removed()
    std::function<std::vector<std::string>()> lost_regions;  // addresses in regions that have no live member
};

class Gossip final : public ports::MembersPort {
 public:
    static Result<std::unique_ptr<Gossip>> start(Options options);
    ~Gossip() override;  // looks like a crash to peers, unless leave() was called

    // Returns all members, including this server, sorted by name. Servers of this region are in both gossip
    // pools; their state is taken from the LAN pool.
    std::vector<Member> members() const;
    uint16_t port() const;
    std::string primary_key() const;  // in base64; empty without encryption
    void leave();                     // announces the leave, and waits up to a few seconds for it to spread

    // These read and change the keys of this server only; see Keys::adopt().
    cluster::GossipKeySet local_keyring() const;
    Status adopt_keyring(const cluster::GossipKeySet& offered);

    // Joins the servers at `addresses`, and returns how many joins succeeded. If all fail, the error is
    // `AlreadyExists` when a server of this region belongs to a different cluster, and otherwise
    // `Unavailable`.
    Result<int> join(const std::vector<std::string>& addresses) override;
    // Ignores an unknown name. A live member is_leaving() until it fails, or for a few minutes.
    Status force_leave(const std::string& name, bool prune) override;
    void evict_removed();  // applies Options::is_removed to the members; does not block
    bool is_leaving(const std::string& name) const;
    Result<ports::GossipKeys> keyring(const std::string& action, const std::string& key) override;

 private:
    class Impl;
    explicit Gossip(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::server::gossip
