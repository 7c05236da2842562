// SPDX-License-Identifier: Apache-2.0
// Nodes that are lost, drained or not who they say: what becomes of their allocations. Method: as in server_test.cpp.
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

TEST(ServerNodes, MovesAllocationsOffANodeThatIsNotHeardOf) {
    auto server = start(options("", [](auto& config) {
        config.mutable_server()->set_min_heartbeat_ttl(200 * kMillisecond);
        config.mutable_server()->set_heartbeat_grace(200 * kMillisecond);
    }));
    auto lost = std::make_unique<FakeClient>(server->port());
    lost->beat = true;
    ASSERT_TRUE(lost->register_node());
    run(*server, testing::service_job("web", 1));
    auto allocs = lost->wait_for_allocs(1);
    ASSERT_EQ(allocs.size(), 1u);
    NodeGetRequest get;
    get.set_node_id(lost->node.id());
    NodeUpdateStatusRequest beat;
    beat.set_node_id(lost->node.id());
    beat.set_secret_id(lost->node.secret_id());
    beat.set_status("ready");
    auto given_up = [&] {
        return ask<NodeHeartbeatResponse>(server->port(), "Node.UpdateStatus", beat).given_up_index();
    };
    EXPECT_EQ(given_up(), 0u);
    lost.reset();
    ASSERT_TRUE(eventually(
        [&] { return ask<NodeGetResponse>(server->port(), "Node.Get", get).node().status() == "down"; }));
    AllocGetRequest alloc;
    alloc.set_alloc_id(allocs[0].id());
    EXPECT_TRUE(eventually([&] {
        return ask<AllocGetResponse>(server->port(), "Alloc.Get", alloc).alloc().client_status() == "lost";
    }));
    FakeClient other(server->port());
    other.beat = true;
    ASSERT_TRUE(other.register_node());
    auto moved = other.wait_for_allocs(1);
    ASSERT_EQ(moved.size(), 1u);
    EXPECT_EQ(moved[0].name(), "web.g[0]");
    EXPECT_NE(moved[0].id(), allocs[0].id());
    const auto index = given_up();
    EXPECT_GT(index, 0u) << "it is to send its services again";
    EXPECT_EQ(given_up(), index) << "also when the first answer was lost";
}

TEST(ServerNodes, TakesForLostWhatWasStoppingOnANodeThatIsGone) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::service_job("web", 1));
    ASSERT_TRUE(client.report(client.wait_for_allocs(1), "running"));
    JobDeregisterRequest stop;
    stop.set_job_id("web");
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    ASSERT_TRUE(eventually([&] { return allocs_of(*server, "web").at(0).desired_status() == "stop"; }));
    NodeUpdateStatusRequest down;
    down.set_node_id(client.node.id());
    down.set_secret_id(client.node.secret_id());
    down.set_status("down");
    ask<NodeHeartbeatResponse>(server->port(), "Node.UpdateStatus", down);
    EXPECT_EQ(allocs_of(*server, "web").at(0).client_status(), "lost");
}

TEST(ServerNodes, EndsEachDrainOfANodeAndItsSystemJobsLast) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto everywhere = testing::service_job("everywhere", 1);
    everywhere.set_type("system");
    run(*server, everywhere);
    ASSERT_TRUE(client.report(client.wait_for_allocs(1), "running"));
    NodeGetRequest get;
    get.set_node_id(client.node.id());
    NodeUpdateDrainRequest drain;
    drain.set_node_id(client.node.id());
    drain.mutable_drain_spec()->set_deadline(kHour);
    for (const bool ignores : {true, false}) {
        advance(kMillisecond);  // drains are identified by their start time
        drain.mutable_drain_spec()->set_ignore_system_jobs(ignores);
        ask<NodeUpdateResponse>(server->port(), "Node.UpdateDrain", drain);
        EXPECT_TRUE(eventually([&] {
            return !ask<NodeGetResponse>(server->port(), "Node.Get", get).node().has_drain_strategy();
        }));
        if (ignores) {
            EXPECT_EQ(allocs_of(*server, "everywhere").at(0).desired_status(), "run");
        }
    }
    EXPECT_TRUE(eventually([&] { return allocs_of(*server, "everywhere").at(0).desired_status() == "stop"; }));
}

// One at a time by default, the next when the last one's successor is up; all at once when it is forced.
TEST(ServerNodes, DrainsAsManyAtATimeAsTheJobAllows) {
    auto server = start();
    FakeClient old(server->port());
    ASSERT_TRUE(old.register_node());
    run(*server, testing::service_job("web", 5));
    ASSERT_TRUE(old.report_healthy(old.wait_for_allocs(5)));
    FakeClient other(server->port());
    ASSERT_TRUE(other.register_node());
    NodeUpdateDrainRequest drain;
    drain.set_node_id(old.node.id());
    drain.mutable_drain_spec()->set_deadline(kHour);
    ask<NodeUpdateResponse>(server->port(), "Node.UpdateDrain", drain);
    auto stopped = [&] {
        std::vector<model::Allocation> out;
        for (const auto& alloc : old.allocs())
            if (alloc.desired_status() == "stop") out.push_back(alloc);
        return out;
    };
    for (size_t step = 1; step <= 2; ++step) {
        EXPECT_EQ(other.wait_for_allocs(step).size(), step);
        ASSERT_TRUE(old.wait_until([&](const auto&) { return stopped().size() >= step; }));
        EXPECT_EQ(stopped().size(), step);
        ASSERT_TRUE(old.report(stopped(), "complete"));
        EXPECT_EQ(stopped().size(), step) << "the successor is not up yet";
        ASSERT_TRUE(other.report_healthy(other.allocs()));
    }
    drain.mutable_drain_spec()->set_deadline(-1);
    ask<NodeUpdateResponse>(server->port(), "Node.UpdateDrain", drain);
    EXPECT_EQ(other.wait_for_allocs(5).size(), 5u);
    NodeGetRequest get;
    get.set_node_id(old.node.id());
    EXPECT_FALSE(ask<NodeGetResponse>(server->port(), "Node.Get", get).node().has_drain_strategy());
}

TEST(ServerNodes, RefusesOtherNodesSecrets) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    FakeClient thief(server->port());
    thief.node = client.node;
    thief.node.set_secret_id(runtime().new_uuid());
    EXPECT_FALSE(thief.register_node());
    NodeClientAllocsRequest request;
    request.set_node_id(client.node.id());
    request.set_secret_id(runtime().new_uuid());
    auto refused = call_rpc<NodeClientAllocsResponse>(server->port(), "Node.GetClientAllocs", request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code(), Code::PermissionDenied);
    NodeGetRequest get;
    get.set_node_id(client.node.id());
    EXPECT_EQ(ask<NodeGetResponse>(server->port(), "Node.Get", get).node().secret_id(), "");
}

TEST(ServerNodes, ListsTheirHostVolumes) {
    auto server = start();
    FakeClient client(server->port());
    (*client.node.mutable_host_volumes())["data"].set_path("/srv/data");
    ASSERT_TRUE(client.register_node());
    const auto listed = ask<NodeListResponse>(server->port(), "Node.List", NodeListRequest());
    ASSERT_EQ(listed.nodes_size(), 1);
    EXPECT_EQ(listed.nodes(0).host_volumes().at("data").path(), "/srv/data");
    EXPECT_EQ(listed.nodes(0).host_volumes().at("data").name(), "data");
}

TEST(ServerNodes, RefusesAClientOfAnotherRegion) {
    auto server = start(options("", [](auto& config) { config.set_region("eu"); }));
    FakeClient client(server->port());
    NodeRegisterRequest request;
    *request.mutable_node() = client.node;
    request.mutable_write()->set_region("global");
    const auto refused = call_rpc<NodeHeartbeatResponse>(server->port(), "Node.Register", request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(),
              "this client is in region \"global\", but the server is in region \"eu\"");
    request.mutable_write()->set_region("eu");
    EXPECT_TRUE(call_rpc<NodeHeartbeatResponse>(server->port(), "Node.Register", request));
}

// Also when it comes over the network, where maps have no order.
TEST(ServerNodes, LooksAtJobsAgainOnlyWhenANodeHasChanged) {
    TempDir dir;
    auto server = start(dir.path);
    FakeClient client(server->port());
    auto& device = *client.node.mutable_node_resources()->add_devices();
    device.set_vendor("acme");
    device.set_type("gpu");
    device.set_name("x1");
    for (char name = 'a'; name <= 'z'; ++name) (*device.mutable_attributes())[std::string(1, name)].set_int_(name);
    NodeRegisterRequest request;
    *request.mutable_node() = client.node;
    auto evals_of = [&] {
        NodeRegisterRequest received;
        EXPECT_TRUE(received.ParseFromString(request.SerializeAsString()));
        return ask<NodeHeartbeatResponse>(server->port(), "Node.Register", received).eval_ids_size();
    };
    request.mutable_node()->set_status("ready");
    auto job = testing::service_job("everywhere", 1);
    job.set_type("system");
    run(*server, job);
    EXPECT_EQ(evals_of(), 1);
    EXPECT_EQ(evals_of(), 0);
    (*request.mutable_node()->mutable_node_resources()->mutable_devices(0)->mutable_attributes())["a"].set_int_(0);
    EXPECT_EQ(evals_of(), 1);
}

TEST(ServerNodes, AClientThatIsUpToDateGetsNewAllocationsWithTheList) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, batch_job("first", 1));
    client.wait_for_allocs(1);
    NodeClientAllocsRequest poll;
    poll.set_node_id(client.node.id());
    poll.set_secret_id(client.node.secret_id());
    const auto whole = ask<NodeClientAllocsResponse>(server->port(), "Node.GetClientAllocs", poll);
    EXPECT_TRUE(whole.changed().empty()) << "it may have all of them already";

    run(*server, batch_job("second", 1));
    poll.mutable_query()->set_min_index(whole.meta().index());
    poll.set_changes_will_do(true);
    const auto news = ask<NodeClientAllocsResponse>(server->port(), "Node.GetClientAllocs", poll);
    ASSERT_EQ(news.changed_size(), 1);
    model::Allocation alloc;
    ASSERT_TRUE(alloc.ParseFromString(news.changed(0)));
    EXPECT_EQ(alloc.job().id(), "second");
    EXPECT_EQ(alloc.alloc_modify_index(), news.allocs().at(alloc.id()));
    EXPECT_TRUE(alloc.has_allocated_resources());
    EXPECT_FALSE(alloc.has_metrics());
}

TEST(ServerNodes, AReportChangesOnlyWhatClientsMayWriteOfTheirOwnAllocations) {
    auto server = start();
    FakeClient client(server->port()), other(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, batch_job("once", 1));
    AllocGetRequest get;
    get.set_alloc_id(client.wait_for_allocs(1).at(0).id());
    const auto stored = [&] { return ask<AllocGetResponse>(server->port(), "Alloc.Get", get).alloc(); };
    const auto before = stored();
    ASSERT_TRUE(other.register_node());
    EXPECT_TRUE(other.report({before}, "failed"));
    EXPECT_EQ(stored().modify_index(), before.modify_index());

    NodeUpdateAllocsRequest report;
    report.set_node_id(client.node.id());
    report.set_secret_id(client.node.secret_id());
    auto& update = *report.add_allocs();
    update.set_id(before.id());
    update.set_client_status("running");
    update.set_client_description("up");
    update.set_desired_status("stop");
    update.mutable_network_status()->set_address("192.0.2.7");
    (*update.mutable_task_states())["gone"].set_state("running");
    ask<NodeUpdateAllocsResponse>(server->port(), "Node.UpdateAllocs", report);
    ASSERT_TRUE(client.report({before}, "running"));
    const auto after = stored();
    EXPECT_EQ(after.desired_status(), "run");
    EXPECT_EQ(after.client_description(), "");
    EXPECT_EQ(after.network_status().address(), "192.0.2.7") << "it stays until another is told";
    EXPECT_TRUE(after.task_states().size() == 1 && after.task_states().contains("t"));
    EXPECT_EQ(after.metrics().nodes_evaluated(), 1);
}

}  // namespace
}  // namespace drover::server
