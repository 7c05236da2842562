// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "server-lite/testing/gossip_simulation.h"

namespace drover::server::gossip {
namespace {

struct Three : Simulation {
    Three() : Simulation(1) {
        for (int n = 0; n < 3; ++n) add();
        join(1, 0);
        join(2, 0);
        EXPECT_GE(run_until([this] { return agree(); }, kMinute), 0);
    }
};

Packet update_packet(const Member& member) {
    Packet packet;
    packet.set_sender("somebody");
    *packet.add_news() = member;
    return packet;
}

TEST(GossipPool, AGracefulLeaveIsNotAFailure) {
    Three world;
    world.servers[2].pool->leave(world.now);
    EXPECT_FALSE(world.servers[2].pool->leave_announced());
    EXPECT_GE(world.run_until([&] { return world.servers[2].pool->leave_announced(); }, 20 * kSecond), 0);
    world.kill(2);
    world.run(kMinute);
    for (const size_t viewer : {0, 1}) {
        EXPECT_EQ(world.view(viewer, 2), LEFT);
        EXPECT_EQ(world.count(viewer, Change::Left), 1u);
        EXPECT_EQ(world.count(viewer, Change::Failed), 0u);
    }
    // The server rejoins.
    world.start(2);
    world.join(2, 1);
    EXPECT_GE(world.run_until([&] { return world.agree(); }, 10 * kSecond), 0);
}

TEST(GossipPool, ForceLeaveMarksAFailedServerAsLeft) {
    Three world;
    auto& pool = *world.servers[0].pool;
    const std::string name = world.servers[2].self.name();
    EXPECT_EQ(pool.force_leave(world.now, name, false).error().code(), Code::FailedPrecondition);
    EXPECT_EQ(pool.force_leave(world.now, "s002", false).error().code(), Code::NotFound);
    world.kill(2);
    ASSERT_GE(world.run_until([&] { return world.view(0, 2) == FAILED; }, kMinute), 0);
    ASSERT_TRUE(pool.force_leave(world.now, name, false));
    EXPECT_GE(world.run_until([&] { return world.view(1, 2) == LEFT; }, 40 * kSecond), 0);
    ASSERT_TRUE(pool.force_leave(world.now, name, true));
    EXPECT_GE(world.run_until([&] { return world.view(1, 2) == -1; }, 40 * kSecond), 0);
    EXPECT_EQ(world.count(1, Change::Gone), 1u);
    world.run(5 * kMinute);  // full state exchanges must not bring it back
    EXPECT_EQ(world.view(0, 2), -1);
}

TEST(GossipPool, RejectsADuplicateIdWhileTheOriginalLives) {
    Three world;
    auto& pool = *world.servers[0].pool;
    Member copy = world.servers[1].self;
    copy.set_name("copy.global");
    copy.set_host("10.9.9.9");
    const Pool other("lan.global", kLan, copy, 5, world.now);
    EXPECT_TRUE(pool.answer(world.now, other.full_state(world.now)).has_refusal());
    ASSERT_TRUE(pool.step(world.now, {}, update_packet(other.self())));
    EXPECT_EQ(pool.find(copy.name()), nullptr);
    world.kill(1);
    ASSERT_GE(world.run_until([&] { return world.view(0, 1) == FAILED; }, kMinute), 0);
    EXPECT_FALSE(pool.answer(world.now, other.full_state(world.now)).has_refusal());
}

TEST(GossipPool, ARemovedServerReturnsOnlyAsAnotherEnrollment) {
    Three world;
    auto& pool = *world.servers[0].pool;
    auto& removed = *world.servers[2].pool;
    removed.set_tags({{"machine", "old"}});
    world.run(kMinute);
    pool.set_removed([](std::string_view machine, std::string_view) { return machine == "old"; });
    pool.evict_removed(world.now);
    world.run(2 * kMinute);  // server 1 does not know of the removal, and passes the refutation on
    EXPECT_EQ(world.view(0, 2), -1);
    EXPECT_TRUE(pool.is_from_removed(removed.packet()));
    removed.set_tags({{"machine", "new"}});
    EXPECT_GE(world.run_until([&] { return world.view(0, 2) == ALIVE; }, kMinute), 0);
}

TEST(GossipPool, RejectsADuplicateName) {
    Three world;
    Member twin = world.servers[1].self;
    twin.set_host("10.9.9.9");
    Pool other("lan.global", kLan, twin, 5, world.now);
    const Packet answer = world.servers[0].pool->answer(world.now, other.full_state(world.now));
    const auto refused = other.step(world.now, {}, answer);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("live server at 10.0.0.2:4648"), std::string::npos);
    EXPECT_EQ(other.members().size(), 1u);
    world.run(kMinute);
    EXPECT_TRUE(world.agree());
    // Once the old address has failed, the name is accepted at the new one.
    world.kill(1);
    ASSERT_GE(world.run_until([&] { return world.view(0, 1) == FAILED; }, kMinute), 0);
    EXPECT_TRUE(
        other.step(world.now, {}, world.servers[0].pool->answer(world.now, other.full_state(world.now))));
    Member moved = other.self();
    EXPECT_GT(moved.incarnation(), 1u);
}

TEST(GossipPool, ReapedServersDoNotComeBack) {
    Three world;
    Member old = world.servers[1].self;
    old.set_name("old.global");
    old.set_incarnation(1);
    old.set_state(FAILED);
    auto& pool = *world.servers[0].pool;
    old.set_age_s(73 * 3600);
    EXPECT_TRUE(pool.step(world.now, {}, update_packet(old)));
    EXPECT_EQ(pool.members().size(), 3u);
    old.set_age_s(71 * 3600);
    EXPECT_TRUE(pool.step(world.now, {}, update_packet(old)));
    EXPECT_EQ(pool.members().size(), 4u);
    world.run(kHour + 2 * kMinute);
    EXPECT_EQ(pool.members().size(), 3u);
    EXPECT_TRUE(world.agree());
}

TEST(GossipPool, IgnoresInvalidMembers) {
    Three world;
    auto& pool = *world.servers[0].pool;
    Member good = world.servers[1].self;
    good.set_name("new.global");
    good.set_incarnation(1);
    auto changed = [&](auto change) {
        Member bad = good;
        change(bad);
        return bad;
    };
    for (const Member& bad : {
             changed([](Member& m) { m.clear_name(); }),
             changed([](Member& m) { m.set_name(std::string(kNameBytesMax + 1, 'x')); }),
             changed([](Member& m) { m.clear_host(); }),
             changed([](Member& m) { m.set_port(70'000); }),
             changed([](Member& m) { m.set_incarnation(~uint64_t{0}); }),
             changed([](Member& m) { m.set_state(static_cast<State>(9)); }),
             changed([](Member& m) { (*m.mutable_tags())["long"] = std::string(kTagBytesMax, 'x'); }),
         }) {
        EXPECT_TRUE(pool.step(world.now, {}, update_packet(bad)));
        EXPECT_EQ(pool.members().size(), 3u) << bad.ShortDebugString();
    }
    EXPECT_TRUE(pool.step(world.now, {}, update_packet(good)));
    EXPECT_EQ(pool.members().size(), 4u);
    // The member list is bounded.
    Packet many;
    for (size_t n = 0; n < kMembersMax + 10; ++n) {
        good.set_name(fmt::format("n{}", n));
        *many.mutable_whole()->add_members() = good;
    }
    EXPECT_TRUE(pool.step(world.now, {}, many));
    EXPECT_EQ(pool.members().size(), kMembersMax);
}

TEST(GossipPool, ChangedTagsReachAll) {
    Three world;
    std::map<std::string, std::string> tags(world.servers[1].self.tags().begin(),
                                            world.servers[1].self.tags().end());
    tags["expect"] = "3";
    world.servers[1].pool->set_tags(tags);
    world.join(1, 0);  // makes the simulation poll this pool
    world.run(2 * kSecond);
    for (const size_t viewer : {0, 2}) EXPECT_EQ(world.count(viewer, Change::Updated), 1u);
}

}  // namespace
}  // namespace drover::server::gossip
