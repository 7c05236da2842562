// SPDX-License-Identifier: Apache-2.0
// How long a new leader waits for silent nodes, and what service lookups return meanwhile.
#include "base/log.h"
#include "model/heartbeat_timing.h"
#include "model/node_instance.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

// Plays the nodes a, b and c. Each runs one instance of the service "web".
class SilentNodes : public ::testing::Test {
 protected:
    struct Agent {
        model::Node node;
        bool runs = true;
        int64_t answered_at = 0, due = 0;
        std::optional<uint64_t> given_up_index = {};
        std::string check = "passing";
    };

    void start(bool ttl_configured = false) {
        log::set_level(log::Level::Off);
        auto options = testing::options(dir_.path);
        options.failover_ttl_configured = ttl_configured;
        servers_ = Servers::start(world_, options, 1).value();
        for (const char* name : {"a", "b", "c"}) {
            auto& node = agents_.emplace_back(Agent{simulated_node(world_, name, 4, 1000, 4096)}).node;
            add_simulated_driver(node, "mock");
            (*node.mutable_attributes())[model::kNodeInstanceAttribute] = name;
            register_node(node);
        }
        cluster::JobRegisterRequest request;
        *request.mutable_job() = testing::job("web", "system", 1);
        ASSERT_TRUE(servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request));
        world_.run_for(kSecond);
        run(kMinute);
        ASSERT_EQ(look_up(), "abc");
    }
    void register_node(const model::Node& node) {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node;
        ASSERT_TRUE(servers_->call_sync<cluster::NodeHeartbeatResponse>("Node.Register", request));
    }
    Result<cluster::NodeHeartbeatResponse> send_status(const Agent& agent, const std::string& status) {
        cluster::NodeUpdateStatusRequest request;
        request.set_node_id(agent.node.id());
        request.set_secret_id(agent.node.secret_id());
        request.set_status(status);
        if (agent.answered_at != 0) request.set_last_answer_age_ns(world_.mono_now() - agent.answered_at);
        return servers_->call_sync<cluster::NodeHeartbeatResponse>("Node.UpdateStatus", request);
    }
    void send_services(const Agent& agent) {
        cluster::NodeUpdateServicesRequest request;
        request.set_node_id(agent.node.id());
        request.set_secret_id(agent.node.secret_id());
        request.set_all(true);
        auto& service = *request.add_services();
        service.set_id(agent.node.name());
        service.set_alloc_id(servers_->state()->node_allocs(agent.node.id()).at(0)->alloc->id());
        service.set_service_name("web");
        service.add_checks()->set_status(agent.check);
        ASSERT_TRUE(servers_->call_sync<cluster::NodeUpdateServicesResponse>("Node.UpdateServices", request));
    }
    void run(int64_t time) {
        for (const int64_t end = world_.mono_now() + time; world_.mono_now() < end; world_.run_for(kSecond))
            for (auto& agent : agents_) {
                if (!agent.runs || world_.mono_now() < agent.due) continue;
                const auto response = send_status(agent, "ready");
                if (!response) continue;
                agent.answered_at = world_.mono_now();
                agent.due = agent.answered_at + response->heartbeat_ttl_ns();
                const uint64_t index = response->given_up_index();
                if (std::exchange(agent.given_up_index, index) != index) send_services(agent);
            }
    }
    void elect_after(int64_t outage) {
        world_.run_for(kSecond);  // for pending writes
        servers_->kill(0);
        run(outage);
        ASSERT_TRUE(servers_->revive(0));
        ASSERT_TRUE(world_.run_until([&] { return servers_->state() != nullptr; }, kMinute));
    }
    std::string status_of_c_after(int64_t time) {
        run(time);
        return servers_->state()->node(c().node.id())->status();
    }
    void expect_full_wait() {
        EXPECT_EQ(status_of_c_after(290 * kSecond), "ready");
        EXPECT_EQ(status_of_c_after(30 * kSecond), "down");
    }
    // Without a name, reads the catalog as an agent does for DNS and the Consul API.
    std::string look_up(const std::string& name = "web", bool all = false) {
        cluster::ServiceInstancesRequest request;
        request.set_service_name(name);
        request.set_all(all);
        if (name.empty()) request.mutable_query()->set_namespace_("*");
        const auto found =
            servers_->call_sync<cluster::ServiceInstancesResponse>("Service.Instances", request);
        std::string ids;
        for (const auto& instance : found.value().services())
            ids += instance.id() + (instance.meta().empty() ? "" : "?");
        return ids;
    }
    Agent& c() { return agents_.at(2); }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    std::unique_ptr<Servers> servers_;
    std::vector<Agent> agents_;
};

TEST_F(SilentNodes, ADeadNodeGoesDownSoonAfterAnElection) {
    start();
    c().runs = false;
    elect_after(5 * kSecond);
    EXPECT_EQ(status_of_c_after(19 * kSecond), "ready");
    EXPECT_EQ(look_up(), "abc") << "its heartbeat may not be due yet";
    EXPECT_EQ(status_of_c_after(10 * kSecond), "ready");
    EXPECT_EQ(look_up(), "ab");
    EXPECT_EQ(status_of_c_after(15 * kSecond), "down");
}

TEST_F(SilentNodes, AClientHasTimeToTryEveryDeadServer) {
    EXPECT_EQ(model::time_to_find_leader(20 * kSecond, 3), 25 * kSecond);
    EXPECT_EQ(model::time_to_find_leader(kMinute, 5), 68 * kSecond);
}

TEST_F(SilentNodes, TheTimeCountsFromWhenMostNodesHaveReported) {
    start();
    agents_[1].runs = c().runs = false;
    elect_after(5 * kSecond);
    EXPECT_EQ(status_of_c_after(2 * kMinute), "ready");
    agents_[1].runs = true;
    EXPECT_EQ(status_of_c_after(20 * kSecond), "ready");
    EXPECT_EQ(status_of_c_after(5 * kSecond), "down");
}

TEST_F(SilentNodes, ALongOutageKeepsTheFullWait) {
    start();
    c().runs = false;
    elect_after(61 * kSecond);
    expect_full_wait();
}

TEST_F(SilentNodes, RebootedOrOlderAgentsDoNotShowThatTheOutageWasShort) {
    start();
    c().runs = false;
    elect_after(5 * kSecond);
    for (auto& agent : agents_) agent.answered_at = 0;
    expect_full_wait();
}

TEST_F(SilentNodes, AConfiguredTtlKeepsTheFullWait) {
    start(/*ttl_configured=*/true);
    c().runs = false;
    elect_after(5 * kSecond);
    expect_full_wait();
}

TEST_F(SilentNodes, ARestoreKeepsTheFullWait) {
    start();
    c().runs = false;
    ASSERT_TRUE(servers_->restore(*servers_->state()));
    expect_full_wait();
}

TEST_F(SilentNodes, ANodeThatHasNotMovedFromNomadKeepsTheFullWait) {
    start();
    c().node.mutable_attributes()->erase(model::kNodeInstanceAttribute);
    register_node(c().node);
    c().runs = false;
    elect_after(5 * kSecond);
    expect_full_wait();
}

TEST_F(SilentNodes, ARestartThatTheFormerLeaderKnewKeepsTheFullWait) {
    start();
    c().runs = false;
    ASSERT_TRUE(send_status(c(), model::kAgentRestarting));
    elect_after(5 * kSecond);
    expect_full_wait();
}

TEST_F(SilentNodes, ARestartAfterTheElectionKeepsTheFullWait) {
    start();
    c().runs = false;
    elect_after(5 * kSecond);
    ASSERT_TRUE(send_status(c(), model::kAgentRestarting));
    expect_full_wait();
}

TEST_F(SilentNodes, AFinishedRestartDoesNotProlongTheWait) {
    start();
    ASSERT_TRUE(send_status(c(), model::kAgentRestarting));
    world_.run_for(kSecond);
    register_node(c().node);
    c().runs = false;
    elect_after(5 * kSecond);
    EXPECT_EQ(status_of_c_after(45 * kSecond), "down");
}

TEST_F(SilentNodes, LookupsOmitASilentNodeUntilItReturns) {
    start(/*ttl_configured=*/true);
    c().runs = false;
    elect_after(5 * kSecond);
    run(30 * kSecond);
    EXPECT_EQ(look_up(), "ab");
    EXPECT_EQ(look_up(""), "ab");
    EXPECT_EQ(look_up("web", /*all=*/true), "abc?");
    elect_after(5 * kSecond);
    EXPECT_EQ(look_up(), "ab");
    c().runs = true;
    run(2 * kSecond);
    EXPECT_EQ(look_up("web", /*all=*/true), "abc");
}

TEST_F(SilentNodes, LookupsKeepASilentNodeIfAllOthersFail) {
    start(/*ttl_configured=*/true);
    c().runs = false;
    elect_after(5 * kSecond);
    run(30 * kSecond);
    for (auto* agent : {&agents_[0], &agents_[1]}) {
        EXPECT_EQ(look_up(), "ab");
        agent->check = "critical";
        send_services(*agent);
    }
    EXPECT_EQ(look_up(), "abc");
}

TEST_F(SilentNodes, LookupsDoNotChangeWhenTheLeaderWasCutOff) {
    start();
    const uint64_t before = servers_->state()->table(TableId::ServiceRegistrations);
    for (auto& agent : agents_) agent.runs = false;
    run(2 * kMinute);
    for (auto& agent : agents_) {
        agent.runs = true;
        run(7 * kSecond);
    }
    EXPECT_EQ(servers_->state()->table(TableId::ServiceRegistrations), before);
}

}  // namespace
}  // namespace drover::server::sim
