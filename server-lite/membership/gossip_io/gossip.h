// SPDX-License-Identifier: Apache-2.0
// Gossip: the pools of this server on a real network, one port for UDP and TCP. The servers of its
// region are in the LAN pool; those of all regions in the WAN pool, which one joins, and from which the
// LAN pool learns whom to meet. One thread of its own does everything; public members may be called from
// any other.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "ports/members_port.h"
#include "proto/gossip/gossip.pb.h"

namespace drover::server::gossip {

struct Options {
    std::string bind_host;
    uint16_t port = 4648;   // 0: a free one
    std::string advertise;  // host:port, for the others
    std::string name, region;
    // Asked again every few seconds. Servers of one "region" that have different ones of "cluster" do not
    // mix.
    std::function<std::map<std::string, std::string>()> tags;
    std::string dir;      // for the keys, and whom to look for after a restart; empty: nothing is kept
    std::string encrypt;  // base64
    std::vector<std::string> start_join;  // once; none lets it in: start() fails
    std::vector<std::string> retry_join;  // until one lets it in
    int64_t retry_interval_ns = 0;
    int64_t retry_max = 0;  // attempts; 0: no end
    bool rejoin_after_leave = false;
    std::function<void()> give_up;  // after retry_max; on gossip's thread
    std::function<void()> changed;  // members() is another one; on gossip's thread
};

class Gossip final : public ports::MembersPort {
 public:
    static Result<std::unique_ptr<Gossip>> start(Options options);
    ~Gossip() override;  // as if killed, unless leave() came first

    // By name, this server included. Those of its region as the LAN pool sees them.
    std::vector<Member> members() const;
    uint16_t port() const;
    void leave();  // says goodbye, and waits for a few seconds until others have heard it

    // AlreadyExists if a server of this region refuses because it belongs to a different cluster.
    Result<int> join(const std::vector<std::string>& addresses) override;
    Status force_leave(const std::string& name, bool prune) override;
    Result<ports::GossipKeys> keyring(const std::string& action, const std::string& key) override;

 private:
    class Impl;
    explicit Gossip(std::unique_ptr<Impl> impl);
    std::unique_ptr<Impl> impl_;
};

}  // namespace drover::server::gossip
