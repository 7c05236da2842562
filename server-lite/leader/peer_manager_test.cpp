// SPDX-License-Identifier: Apache-2.0
// Checks that servers bootstrap at most one cluster, and that the leader adds only servers without other
// data. Uses whole servers with real gossip; tests/e2e/cluster_test.py covers agents and crashes.
#include "base/host_port.h"
#include "base/log.h"
#include "ports/members_port.h"
#include "proto/cluster/operator.pb.h"
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using testing::eventually;

class PeerManagerTest : public ::testing::Test {
 protected:
    void TearDown() override { log::remove_tap(tap_); }

    static std::unique_ptr<Server> start(const std::string& name, int expect, const std::string& dir = "") {
        return testing::start_threaded(testing::options(dir, [&](auto& config) {
            config.set_name(name);
            config.mutable_addresses()->set_rpc("127.0.0.1");
            config.mutable_addresses()->set_serf("127.0.0.1");
            config.mutable_advertise()->set_serf("127.0.0.1");
            config.mutable_ports()->set_rpc(0);
            config.mutable_ports()->set_serf(0);
            config.mutable_server()->set_bootstrap_expect(expect);
        }));
    }
    static std::string gossip_address(Server& server) {
        const auto members =
            testing::ask<model::ServerMembers>(server.port(), "Cluster.Members", cluster::StatusRequest());
        return join_host_port(members.members(0).addr(), members.members(0).port());
    }
    static bool in_a_cluster(Server& server) {
        const auto members =
            testing::ask<model::ServerMembers>(server.port(), "Cluster.Members", cluster::StatusRequest());
        return members.members(0).tags().contains("cluster");
    }
    static void join(Server& one, Server& other) {
        EXPECT_TRUE(one.members()->join({gossip_address(other)}));
    }
    static std::string leader(Server& server) {
        return testing::ask<cluster::LeaderResponse>(server.port(), "Cluster.Leader",
                                                     cluster::StatusRequest())
            .address();
    }
    static int peers(Server& server) {
        return testing::ask<cluster::PeersResponse>(server.port(), "Cluster.Peers", cluster::StatusRequest())
            .addresses_size();
    }
    // Counts the voters. A new server is a non-voter until it has caught up.
    static int64_t voters(Server& server) {
        const auto all =
            testing::ask<cluster::RaftConfiguration>(server.port(), "Operator.Peers", cluster::ListRequest());
        return std::count_if(all.servers().begin(), all.servers().end(),
                             [](const auto& one) { return one.voter(); });
    }
    bool logged(const std::string& text) {
        return eventually([&] {
            const std::lock_guard lock(mutex_);
            return lines_.find(text) != std::string::npos;
        });
    }

 private:
    std::mutex mutex_;
    std::string lines_;
    const int tap_ = log::add_tap(log::Level::Info, [this](std::string_view line) {
        const std::lock_guard lock(mutex_);
        lines_ += line;
    });
};

TEST_F(PeerManagerTest, BootstrapsOnlyWithTheExpectedServerCount) {
    auto a = start("a", 3), b = start("b", 3), c = start("c", 3), d = start("d", 3);
    join(*a, *b);
    join(*c, *d);
    join(*a, *c);
    ASSERT_TRUE(logged("4 servers are known and bootstrap_expect is 3"));
    for (auto* server : {&a, &b, &c, &d}) EXPECT_EQ(peers(**server), 0);
    d->leave();
    d->stop();
    EXPECT_TRUE(eventually([&] { return peers(*a) == 3 && peers(*b) == 3 && peers(*c) == 3; }));
    EXPECT_TRUE(eventually([&] { return !leader(*a).empty() && leader(*a) == leader(*b); }));
    ASSERT_TRUE(eventually([&] { return in_a_cluster(*a); })) << "the leader names it";

    // A server with its own cluster is rejected, and an empty server is added.
    auto other = start("other", 1), e = start("e", 3);
    const auto refused = other->members()->join({gossip_address(*a)});
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("different clusters"), std::string::npos)
        << refused.error().message();
    join(*e, *a);
    EXPECT_TRUE(eventually([&] { return peers(*e) == 4 && peers(*a) == 4; }));
    EXPECT_EQ(peers(*other), 1);
    c->stop();  // stops without leaving, like a crash
    EXPECT_TRUE(eventually([&] { return peers(*a) == 3 && peers(*e) == 3; })) << "e has taken its place";

    // Servers that leave no longer count toward quorum, so the cluster can shrink to one.
    std::vector<std::unique_ptr<Server>*> left = {&a, &b, &e};
    while (left.size() > 1) {
        const auto leads = [](const auto* server) { return leader(**server) == (*server)->rpc_address(); };
        const auto first = std::find_if(left.begin(), left.end(), leads);
        ASSERT_NE(first, left.end());
        (**first)->leave();
        (**first)->stop();
        left.erase(first);
        EXPECT_TRUE(eventually([&] {
            return std::any_of(left.begin(), left.end(), leads) &&
                   peers(**left.front()) == static_cast<int>(left.size());
        }));
    }
}

cluster::VariableGetResponse read_here(Server& server, const std::string& path) {
    cluster::VariableGetRequest request;
    request.set_path(path);
    request.mutable_query()->set_allow_stale(true);
    auto answer = ports::call_sync<cluster::VariableGetResponse>(server.port(), "Variable.Get", request);
    return answer ? *answer : cluster::VariableGetResponse();
}

void write(Server& server, const std::string& path) {
    cluster::VariableWriteRequest request;
    request.mutable_variable()->set_path(path);
    (*request.mutable_variable()->mutable_items())["k"] = path;
    auto answer = ports::call_sync<cluster::VariableWriteResponse>(server.port(), "Variable.Write", request);
    EXPECT_TRUE(answer) << answer.error().message();
}

TEST_F(PeerManagerTest, DistributesRootKeysBeforeUse) {
    auto a = start("a", 3), b = start("b", 3), c = start("c", 3);
    join(*a, *b);
    join(*a, *c);
    ASSERT_TRUE(eventually([&] { return !leader(*a).empty() && peers(*a) == 3 && peers(*b) == 3; }));
    write(*a, "first");
    const auto keys =
        testing::ask<cluster::KeyringListResponse>(a->port(), "Keyring.List", cluster::ListRequest());
    ASSERT_EQ(keys.keys_size(), 1);
    cluster::RootKeyIds request;
    request.add_key_ids(keys.keys(0).key_id());
    int have = 0;
    for (auto* server : {&a, &b, &c})
        have +=
            testing::ask<cluster::RootKeysFetched>((*server)->port(), "RootKeys.Fetch", request).keys_size();
    EXPECT_GE(have, 2);

    // Permanently stop the leader that created the key.
    std::vector<std::unique_ptr<Server>*> left = {&a, &b, &c};
    const auto first = std::find_if(
        left.begin(), left.end(), [](auto* server) { return leader(**server) == (*server)->rpc_address(); });
    ASSERT_NE(first, left.end());
    (**first)->stop();
    left.erase(first);
    for (auto* server : left)
        EXPECT_TRUE(eventually([&] { return read_here(**server, "first").variable().items().size() == 1; }));
    write(**left[0], "second");

    // A server that joins later fetches all keys, and deletes those that an operator removes.
    auto d = start("d", 3);
    join(*d, **left[0]);
    testing::ask<cluster::KeyringRotateResponse>((*left[0])->port(), "Keyring.Rotate",
                                                 cluster::KeyringRotateRequest());
    write(**left[0], "third");
    for (const char* path : {"first", "second", "third"})
        EXPECT_TRUE(eventually([&] { return read_here(*d, path).variable().items().size() == 1; })) << path;
    cluster::KeyringRemoveRequest remove;
    remove.set_key_id(keys.keys(0).key_id());
    remove.set_force(true);
    testing::ask<cluster::WriteMeta>((*left[0])->port(), "Keyring.Remove", remove);
    for (auto* server : {left[0], left[1], &d})
        EXPECT_TRUE(eventually([&] {
            return testing::ask<cluster::RootKeysFetched>((*server)->port(), "RootKeys.Fetch", request)
                .keys()
                .empty();
        }));
}

TEST_F(PeerManagerTest, GrowsARunningSingleServerCluster) {
    testing::TempDir dir;
    auto first = start("first", 1, dir.path);
    testing::run(*first, testing::service_job("web", 1));
    auto second = start("second", 3), third = start("third", 3);
    join(*second, *first);
    join(*third, *first);
    ASSERT_TRUE(eventually([&] { return !leader(*second).empty() && !leader(*third).empty(); }));
    EXPECT_TRUE(eventually([&] { return voters(*second) == 3 && voters(*third) == 3; }));
    EXPECT_EQ(leader(*first), first->rpc_address());
    third->stop();  // a failed voter must stay in the Raft configuration
    ASSERT_TRUE(logged("a server has failed"));
    const int64_t observed_until = mono_now() + 2 * kSecond;
    bool removed = false;
    EXPECT_TRUE(eventually([&] {
        removed = peers(*first) < 3;
        return removed || mono_now() > observed_until;
    }));
    EXPECT_FALSE(removed);
    EXPECT_EQ(testing::get_job(*second, "web").id(), "web");
}

}  // namespace
}  // namespace drover::server
