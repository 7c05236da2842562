// SPDX-License-Identifier: Apache-2.0
// Tests gossip over real loopback sockets.
#include "server-lite/membership/gossip_io/gossip.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <thread>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "proto/cluster/enrollment.pb.h"
#include "tests/support/eventually.h"

namespace drover::server::gossip {
namespace {

namespace asio = boost::asio;
constexpr const char* kKey = "r2hx145VXgE2Hltf86XTI2/QIi8qXuj2nFpo/ryXOcw=";
constexpr const char* kOtherKey = "AAECAwQFBgcICQoLDA0ODw==";

using test_support::eventually;

Options options(const std::string& name, const std::string& region = "global") {
    Options o;
    o.bind_host = "127.0.0.1";
    o.port = 0;
    o.advertise = "127.0.0.1";
    o.name = name;
    o.region = region;
    o.tags = [region] { return std::map<std::string, std::string>{{"region", region}, {"role", "nomad"}}; };
    o.retry_interval_ns = kSecond;
    return o;
}

std::unique_ptr<Gossip> start(Options o) {
    auto gossip = Gossip::start(std::move(o));
    EXPECT_TRUE(gossip) << gossip.error().message();
    return gossip ? std::move(*gossip) : nullptr;
}

std::string address(const Gossip& gossip) {
    return fmt::format("127.0.0.1:{}", gossip.port());
}

// Formats the members, such as "a.global=ALIVE b.global=LEFT".
std::string seen(const Gossip& gossip) {
    std::string text;
    for (const Member& member : gossip.members())
        text += fmt::format("{}{}={}", text.empty() ? "" : " ", member.name(), State_Name(member.state()));
    return text;
}

std::string dir() {
    std::string path = "/tmp/drover-gossip-test.XXXXXX";
    EXPECT_NE(::mkdtemp(path.data()), nullptr);
    return path;
}

TEST(Gossip, AServerThatMissedARotationCannotUndoIt) {
    auto first = options("a"), second = options("b");
    first.encrypt = second.encrypt = kKey;
    first.dir = dir();
    auto a = start(first), b = start(second);
    ASSERT_TRUE(a->keyring("install", kOtherKey));
    ASSERT_TRUE(a->keyring("use", kOtherKey));
    ASSERT_TRUE(a->keyring("remove", kKey));
    a.reset();
    a = start(first);
    ASSERT_TRUE(a->adopt_keyring(b->local_keyring()));
    EXPECT_EQ(a->primary_key(), kOtherKey);
    EXPECT_FALSE(b->join({address(*a)}));
    ASSERT_TRUE(b->adopt_keyring(a->local_keyring()));
    EXPECT_EQ(b->local_keyring().keys_size(), 1);
    EXPECT_TRUE(b->join({address(*a)}));
    a.reset();
    EXPECT_TRUE(remove_tree(first.dir));
}

TEST(Gossip, ServersFindOneAnotherLeaveAndFail) {
    auto a = start(options("a")), b = start(options("b")), c = start(options("c"));
    EXPECT_EQ(b->join({address(*a)}).value_or(-1), 1);
    EXPECT_EQ(c->join({address(*b), "127.0.0.1:1"}).value_or(-1), 1);
    const std::string all = "a.global=ALIVE b.global=ALIVE c.global=ALIVE";
    for (const auto* one : {&a, &b, &c})
        EXPECT_TRUE(eventually([&] { return seen(**one) == all; })) << seen(**one);
    c->leave();
    c.reset();
    EXPECT_TRUE(eventually([&] { return seen(*a) == "a.global=ALIVE b.global=ALIVE c.global=LEFT"; }))
        << seen(*a);
    b.reset();
    EXPECT_TRUE(eventually([&] { return seen(*a) == "a.global=ALIVE b.global=FAILED c.global=LEFT"; }))
        << seen(*a);
    EXPECT_TRUE(a->force_leave("b.global", true));
    EXPECT_EQ(seen(*a), "a.global=ALIVE c.global=LEFT");
    const auto nobody = a->join({"127.0.0.1:1"});
    ASSERT_FALSE(nobody);
    EXPECT_NE(nobody.error().message().find("127.0.0.1:1: "), std::string::npos) << nobody.error().message();
}

TEST(Gossip, RegionsMeetInTheWanPoolOnly) {
    auto a = start(options("a")), b = start(options("b")), far = start(options("a", "eu"));
    EXPECT_EQ(far->join({address(*a)}).value_or(-1), 1);
    EXPECT_EQ(b->join({address(*far)}).value_or(-1), 1);
    const std::string all = "a.eu=ALIVE a.global=ALIVE b.global=ALIVE";
    for (const auto* one : {&a, &b, &far})
        EXPECT_TRUE(eventually([&] { return seen(**one) == all; })) << seen(**one);
}

TEST(Gossip, ADuplicateNameFailsToJoin) {
    auto a = start(options("a")), b = start(options("b")), twin = start(options("b"));
    EXPECT_EQ(b->join({address(*a)}).value_or(-1), 1);
    const auto refused = twin->join({address(*a)});
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("the name b.global is in use by a live server"),
              std::string::npos)
        << refused.error().message();
    EXPECT_EQ(seen(*a), "a.global=ALIVE b.global=ALIVE");
    EXPECT_EQ(seen(*twin), "b.global=ALIVE");
}

TEST(Gossip, ARegionHasOneCluster) {
    auto of_cluster = [](const std::string& name, const std::string& region, const std::string& cluster) {
        Options o = options(name, region);
        o.tags = [=] { return std::map<std::string, std::string>{{"region", region}, {"cluster", cluster}}; };
        return start(o);
    };
    auto a = of_cluster("a", "global", "1"), b = of_cluster("b", "global", "2"),
         c = of_cluster("c", "global", ""), far = of_cluster("d", "eu", "3");
    EXPECT_EQ(c->join({address(*a)}).value_or(-1), 1) << "it has none yet";
    EXPECT_EQ(far->join({address(*a)}).value_or(-1), 1);
    for (const auto* one : {&a, &c, &far}) {
        const auto refused = b->join({address(**one)});
        ASSERT_FALSE(refused);
        EXPECT_NE(refused.error().message().find("different clusters in region \"global\""),
                  std::string::npos)
            << refused.error().message();
    }
    EXPECT_EQ(seen(*b), "b.global=ALIVE");
}

TEST(Gossip, AClusterHasOneLog) {
    const auto with_log = [](const std::string& name, const std::string& log) {
        Options o = options(name);
        o.tags = [=] { return std::map<std::string, std::string>{{"region", "global"}, {"log", log}}; };
        return start(o);
    };
    const auto restored = with_log("a", "2"), former = with_log("b", "1"), empty = with_log("c", "");
    EXPECT_EQ(empty->join({address(*restored)}).value_or(-1), 1);
    const auto refused = former->join({address(*restored)});
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("move its <data_dir>/server aside"), std::string::npos);
    EXPECT_EQ(seen(*former), "b.global=ALIVE");
}

TEST(Gossip, JoiningRequiresTheKey) {
    auto keyed = [](const std::string& name, const std::string& key) {
        Options o = options(name);
        o.encrypt = key;
        return o;
    };
    auto a = start(keyed("a", kKey)), b = start(keyed("b", kKey));
    auto other = start(keyed("c", kOtherKey)), none = start(options("d"));
    EXPECT_EQ(b->join({address(*a)}).value_or(-1), 1);
    EXPECT_NE(other->join({address(*a)}).error().message().find("a key that this server does not have"),
              std::string::npos);
    EXPECT_NE(none->join({address(*a)}).error().message().find("the message is not encrypted"),
              std::string::npos);
    EXPECT_NE(a->join({address(*none)}).error().message().find("this server has no gossip key"),
              std::string::npos);
    EXPECT_EQ(seen(*a), "a.global=ALIVE b.global=ALIVE");
    const auto bad = Gossip::start(keyed("e", "c2hvcnQ="));
    ASSERT_FALSE(bad);
    EXPECT_NE(bad.error().message().find("16, 24 or 32 bytes"), std::string::npos);
    EXPECT_NE(none->keyring("list", "").error().message().find("not encrypted"), std::string::npos);
}

TEST(Gossip, TheKeyIsChangedWhileServersRun) {
    Options first = options("a"), second = options("b");
    first.encrypt = second.encrypt = kKey;
    first.dir = dir();
    auto a = start(first), b = start(second);
    ASSERT_EQ(b->join({address(*a)}).value_or(-1), 1);
    const std::map<std::string, int> old = {{kKey, 2}}, both = {{kKey, 2}, {kOtherKey, 2}},
                                     next = {{kOtherKey, 2}};
    EXPECT_EQ(a->keyring("list", "")->keys, old);
    const auto early = a->keyring("use", kOtherKey);
    ASSERT_FALSE(early);
    EXPECT_EQ(early.error().message().find("2/2 nodes reported failure"), 0u) << early.error().message();
    EXPECT_EQ(a->keyring("install", kOtherKey)->keys, both);
    EXPECT_TRUE(a->keyring("use", kOtherKey));
    const auto removed = b->keyring("remove", kKey);
    ASSERT_TRUE(removed) << removed.error().message();
    EXPECT_EQ(removed->keys, next);
    EXPECT_EQ(removed->servers, 2);
    // After a restart, the rotated key overrides the configured one.
    a.reset();
    a = start(first);
    EXPECT_EQ(b->join({address(*a)}).value_or(-1), 1);
    static_cast<void>(remove_tree(first.dir).has_value());
}

TEST(Gossip, RejoinsStoredPeersAfterARestart) {
    Options o = options("a");
    o.dir = dir();
    auto a = start(o), b = start(options("b"));
    o.port = a->port();
    ASSERT_EQ(b->join({address(*a)}).value_or(-1), 1);
    ASSERT_TRUE(eventually([&] { return path_exists(o.dir + "/gossip.members"); }));
    a.reset();
    a = start(o);
    EXPECT_TRUE(eventually([&] { return seen(*a) == "a.global=ALIVE b.global=ALIVE"; })) << seen(*a);
    a->leave();  // a server that has left does not rejoin
    EXPECT_FALSE(path_exists(o.dir + "/gossip.members"));
    static_cast<void>(remove_tree(o.dir).has_value());
}

TEST(Gossip, RetryJoinContinuesUntilAPeerIsUp) {
    auto reserved = start(options("x"));
    const uint16_t port = reserved->port();
    reserved.reset();
    Options o = options("a");
    o.retry_join = {fmt::format("127.0.0.1:{}", port)};
    auto a = start(o);
    Options late = options("b");
    late.port = port;
    auto b = start(late);
    EXPECT_TRUE(eventually([&] { return seen(*a) == "a.global=ALIVE b.global=ALIVE"; })) << seen(*a);

    std::atomic<bool> gave_up = false;
    o.retry_join = {"127.0.0.1:1"};
    o.retry_max = 2;
    o.give_up = [&] { gave_up = true; };
    auto lonely = start(o);
    EXPECT_TRUE(eventually([&] { return gave_up.load(); }));
    o.start_join = {"127.0.0.1:1"};
    EXPECT_FALSE(Gossip::start(o));
}

TEST(Gossip, SurvivesMalformedInput) {
    auto a = start(options("a")), b = start(options("b"));
    std::atomic<int> lines = 0;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view) { ++lines; });
    asio::io_context io;
    asio::ip::udp::socket datagrams(io, asio::ip::udp::endpoint(asio::ip::make_address("127.0.0.1"), 0));
    const auto ip = asio::ip::make_address("127.0.0.1");
    for (int n = 0; n < 500; ++n) {
        std::string bytes = n % 3 == 0 ? "drvg\x01" : n % 3 == 1 ? "drvg\x07" : "";
        for (int i = 0; i < n; ++i) bytes += static_cast<char>(i * 7 + n);
        datagrams.send_to(asio::buffer(bytes), {ip, a->port()});
    }
    std::vector<asio::ip::tcp::socket> half_open;
    for (int n = 0; n < 20; ++n) {
        half_open.emplace_back(io);
        half_open.back().connect({ip, a->port()});
        asio::write(half_open.back(), asio::buffer(std::string("\0\0", 2)));
    }
    asio::ip::tcp::socket web(io);
    web.connect({ip, a->port()});
    asio::write(web, asio::buffer(std::string("GET / HTTP/1.1\r\nHost: x\r\n\r\n")));
    boost::system::error_code end;
    std::string answer;
    asio::read(web, asio::dynamic_buffer(answer), end);
    EXPECT_NE(answer.find("too long, or not a drover gossip message"), std::string::npos);
    EXPECT_EQ(b->join({address(*a)}).value_or(-1), 1);
    EXPECT_TRUE(eventually([&] { return seen(*a) == "a.global=ALIVE b.global=ALIVE"; }));
    log::remove_tap(tap);
    EXPECT_GE(lines, 1);
    EXPECT_LE(lines, 12);
}

}  // namespace
}  // namespace drover::server::gossip
