// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/known_servers.h"

#include <gtest/gtest.h>

namespace drover::server {
namespace {

class KnownServersTest : public ::testing::Test {
 protected:
    void gossip(const std::string& id, const std::string& status, const std::string& level) {
        auto& member = sources_.members.emplace_back();
        member.set_name(id + ".global");
        member.set_status(status);
        (*member.mutable_tags())["id"] = id;
        if (!level.empty()) (*member.mutable_tags())["feature_level"] = level;
    }
    void store(const std::string& id) {
        auto& server = sources_.stored.emplace_back();
        server.set_id(id);
        server.set_address(id + ":1");
        server.set_level(2);
    }
    std::string levels() const {
        std::string text;
        for (const auto& server : merge_known_servers(sources_))
            text += server.id() + "=" + std::to_string(server.level()) + " ";
        return text;
    }

    ServerSources sources_;
};

TEST_F(KnownServersTest, PrefersALiveMemberAndThenThePeersAddress) {
    for (const char* host : {"copy", "original", "second-copy"}) {
        gossip("id", "alive", "3");
        auto& tags = *sources_.members.back().mutable_tags();
        tags["rpc_addr"] = host;
        tags["port"] = "1";
    }
    const std::vector<raft::Peer> peers = {{"id", "original:1", true}};
    EXPECT_EQ(member_rpc_address(one_member_per_server(sources_.members, peers).back()), "original:1");
    sources_.members[1].set_status("failed");
    EXPECT_EQ(member_rpc_address(one_member_per_server(sources_.members, peers).back()), "copy:1");
}

TEST_F(KnownServersTest, AServerThatAnnouncesNothingHasTheBaseLevel) {
    gossip("new", "alive", "2");
    gossip("old", "failed", "");
    gossip("garbled", "alive", "two");
    sources_.peers = {{"nonvoter", "n:1", false}};
    EXPECT_EQ(levels(), "new=2 old=1 garbled=1 nonvoter=1 ");
}

TEST_F(KnownServersTest, AProbeOverridesGossip) {
    gossip("downgraded", "alive", "2");
    sources_.peers = {{"downgraded", "d:1", true}, {"silent", "s:1", true}};
    sources_.probed = {{"downgraded", 0}, {"silent", 3}};
    EXPECT_EQ(levels(), "downgraded=1 silent=3 ");
}

TEST_F(KnownServersTest, AStoppedServerCountsUntilItLeavesOrIsReplaced) {
    for (const char* id : {"stopped", "left", "replaced", "leaving"}) store(id);
    gossip("left", "left", "2");
    gossip("leaving", "left", "2");
    sources_.peers = {{"leaving", "leaving:1", true}, {"successor", "replaced:1", true}};
    EXPECT_EQ(levels(), "stopped=2 leaving=2 successor=1 ");
}

TEST_F(KnownServersTest, AFullListDropsTheOldestStoppedServer) {
    for (size_t i = 0; i <= kKnownServersMax; ++i) store(std::to_string(i));
    sources_.peers = {{"0", "0:1", true}};
    EXPECT_EQ(merge_known_servers(sources_).size(), kKnownServersMax);
    EXPECT_TRUE(levels().starts_with("0=2 2=2 "));
}

}  // namespace
}  // namespace drover::server
