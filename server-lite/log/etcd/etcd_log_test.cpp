// SPDX-License-Identifier: Apache-2.0
// Tests EtcdLog beyond the conformance suite: several servers on one etcd, watches and leases.
#include "server-lite/log/etcd/etcd_log.h"

#include <gtest/gtest.h>

#include "server-lite/testing/etcd_fixture.h"

namespace drover::server::etcd {
namespace {

using raft::LogDir;
using raft::propose;

Result<uint64_t> transfer(EtcdLog& log, const std::string& to) {
    std::promise<Result<uint64_t>> done;
    log.transfer(to, [&](Result<uint64_t> index) { done.set_value(std::move(index)); });
    return done.get_future().get();
}

// A runtime whose first work pool is blocked until release(). EtcdLog uses that pool to watch etcd.
class StalledWatchRuntime final : public Runtime {
 public:
    int64_t unix_now() override { return system_runtime().unix_now(); }
    int64_t mono_now() override { return system_runtime().mono_now(); }
    int64_t running_now() override { return system_runtime().running_now(); }
    uint64_t random() override { return system_runtime().random(); }
    std::string new_uuid() override { return system_runtime().new_uuid(); }
    std::unique_ptr<TimerQueue> timers() override { return system_runtime().timers(); }
    unsigned cores() override { return system_runtime().cores(); }
    std::unique_ptr<WorkPool> waiting_pool(unsigned threads) override {
        return system_runtime().waiting_pool(threads);
    }
    std::unique_ptr<WorkPool> pool(unsigned threads) override {
        auto made = system_runtime().pool(threads);
        if (released_.valid()) made->post([released = released_.share()] { released.wait(); });
        return made;
    }
    void release() { release_.set_value(); }

 private:
    std::promise<void> release_;
    std::future<void> released_ = release_.get_future();
};

class EtcdLogTest : public EtcdTest {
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
    const std::string large(5'000'000, 'x');  // spans five records
    for (int i = 0; i < 50; ++i) ASSERT_TRUE(propose(*a.log, std::to_string(i)));
    ASSERT_TRUE(propose(*a.log, large));
    ASSERT_TRUE(propose(*a.log, "end"));
    for (auto* server : {&b, &c}) {
        ASSERT_TRUE(read_index(*server->log));
        EXPECT_EQ(server->machine.read(), a.machine.read());
        EXPECT_EQ(server->log->standing().leader, a.log->standing().leader);
        EXPECT_EQ(propose(*server->log, "not here").error().code(), Code::Unavailable);
    }
    Writer late(prefix);  // starts from a snapshot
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

TEST_F(EtcdLogTest, AWatchCancelledBeforeItStartsDoesNotBlockTheNext) {
    StalledWatchRuntime runtime;
    raft::RecordingFsm machine;
    raft::TermObserver terms;
    const auto opened = EtcdLog::open(EtcdEngine::options(prefix), runtime, machine);
    ASSERT_TRUE(opened) << opened.error().message();
    auto& server = **opened;
    server.start("127.0.0.1:4647", terms);
    EXPECT_TRUE(eventually([&] { return terms.term != 0; }));
    EtcdEngine::etcd().control({"put", prefix + "/leader", "other"});
    // The failed write makes the server cancel its etcd watch.
    EXPECT_FALSE(propose(server, "fenced"));
    // The read makes the server queue a new etcd watch.
    EXPECT_TRUE(eventually([&] { return read_index(server).has_value(); }));
    runtime.release();
    EtcdEngine::etcd().control({"del", prefix + "/leader"});
    EXPECT_TRUE(eventually([&] { return terms.term != 0; }));
}

TEST_F(EtcdLogTest, AStoppedClientStartsNoWatch) {
    const Writer writer(prefix);  // creating a writer waits until etcd is ready
    const auto client = Client::open(EtcdEngine::options(prefix).client);
    ASSERT_TRUE(client);
    (*client)->stop();
    rpc::WatchCreateRequest request;
    request.set_key(prefix);
    const auto ended = (*client)->watch(request, [](const rpc::WatchResponse&) {
        ADD_FAILURE() << "the watch started";
        return false;
    });
    EXPECT_EQ(ended.code(), Code::Cancelled);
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
