// SPDX-License-Identifier: Apache-2.0
// What the conformance suite does not know of: several servers with one etcd, and an etcd that is away, full,
// another one, or does not trust us.
#include "server-lite/etcd/etcd_log.h"

#include <gtest/gtest.h>

#include "server-lite/etcd/etcd_fixture.h"

namespace drover::server::etcd {
namespace {

using raft::LogDir;
using raft::propose;

Result<uint64_t> transfer(EtcdLog& log, const std::string& to) {
    std::promise<Result<uint64_t>> done;
    log.transfer(to, [&](Result<uint64_t> index) { done.set_value(std::move(index)); });
    return done.get_future().get();
}

class EtcdLogTest : public ::testing::Test {
 protected:
    LogDir prefix_;
    const std::string& prefix = prefix_.path;
};

TEST_F(EtcdLogTest, SeveralServersShareOneLog) {
    Writer a(prefix), b(prefix), c(prefix);
    a.start();
    ASSERT_TRUE(eventually([&] { return a.leads(); }));
    b.start();
    c.start();
    for (auto* server : {&a, &b, &c})
        ASSERT_TRUE(eventually([&] { return server->log->peers().size() == 3; }));
    const std::string large(5'000'000, 'x');  // five pieces
    for (int i = 0; i < 50; ++i) ASSERT_TRUE(propose(*a.log, std::to_string(i)));
    ASSERT_TRUE(propose(*a.log, large));
    ASSERT_TRUE(propose(*a.log, "end"));
    for (auto* server : {&b, &c}) {
        ASSERT_TRUE(read_index(*server->log));
        EXPECT_EQ(server->machine.read(), a.machine.read());
        EXPECT_EQ(server->log->standing().leader, a.log->standing().leader);
        EXPECT_EQ(propose(*server->log, "not here").error().code(), Code::Unavailable);
    }
    Writer late(prefix);  // from a snapshot
    EXPECT_EQ(late.machine.read(), a.machine.read());

    ASSERT_TRUE(transfer(*a.log, c.log->standing().id));
    ASSERT_TRUE(eventually([&] { return c.leads(); }));
    EXPECT_EQ(transfer(*c.log, "nobody").error().code(), Code::FailedPrecondition);
    ASSERT_TRUE(propose(*c.log, "of c"));
    c.log->stop();
    ASSERT_TRUE(eventually([&] { return a.leads() || b.leads(); }));
    auto& next = a.leads() ? a : b;
    EXPECT_EQ(next.commands().back(), "of c");
    EXPECT_GT(next.log->standing().term, c.terms.last);
}

TEST_F(EtcdLogTest, ALeaderWhoseLeaseRanOutWritesNothing) {
    Writer a(prefix), b(prefix);
    a.start();
    ASSERT_TRUE(eventually([&] { return a.leads(); }));
    b.start();
    ASSERT_TRUE(eventually([&] { return b.log->peers().size() == 2; }));
    std::atomic<bool> over{false};
    std::atomic<int> open{0};
    std::thread proposes([&] {
        for (int i = 0; !over; ++i) {
            while (open > 100) std::this_thread::yield();
            ++open;
            a.log->propose("a" + std::to_string(i), a.terms.last, [&](const Result<uint64_t>&) { --open; });
        }
    });
    const auto newest = [&] { return std::max(a.terms.last.load(), b.terms.last.load()); };
    for (int round = 0; round < 20; ++round) {
        const uint64_t before = newest();
        const auto leader = EtcdEngine::etcd().control({"get", prefix + "/leader", "-w", "fields"});
        const auto lease = leader.find("\"Lease\" : ");
        ASSERT_NE(lease, std::string::npos) << leader;
        EtcdEngine::etcd().control(
            {"lease", "revoke", fmt::format("{:x}", std::stoll(leader.substr(lease + 10)))});
        EXPECT_TRUE(eventually([&] { return newest() > before; }));
    }
    over = true;
    proposes.join();
    ASSERT_TRUE(eventually([&] { return open == 0; }));
    for (auto* server : {&a, &b})
        ASSERT_TRUE(eventually([&] { return read_index(*server->log).has_value(); }));
    EXPECT_EQ(a.machine.read(), b.machine.read());
    auto commands = a.commands();
    std::sort(commands.begin(), commands.end());
    EXPECT_EQ(std::unique(commands.begin(), commands.end()), commands.end()) << "written twice";
}

}  // namespace
}  // namespace drover::server::etcd
