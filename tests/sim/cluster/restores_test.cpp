// SPDX-License-Identifier: Apache-2.0
// The rules of a restore, on one simulated server. The test plays the nodes, whose inventories it takes from
// the state of the servers that it then loses.
#include "base/log.h"
#include "model/service_lookup.h"
#include "model/status.h"
#include "proto/cluster/restore.pb.h"
#include "server-lite/backup/preview.h"
#include "server-lite/endpoints/health/problems.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/scheduler/handover.h"
#include "server-lite/state/restore.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

class RestoreRules : public ::testing::Test {
 protected:
    RestoreRules() {
        log::set_level(log::Level::Off);
        start_server();
        for (auto* node : {&a_, &b_}) {
            add_simulated_driver(*node, "mock");
            (*node->mutable_attributes())["drover.feature_level"] = "3";
        }
        connect(a_);
    }

    void start_server(const std::string& data_dir = "") {
        const auto patient = [](auto& config) {
            config.mutable_server()->set_min_heartbeat_ttl(100 * kHour);
        };
        if (servers_) {
            servers_->kill(0);
            lost_servers_ = std::move(servers_);  // pending events refer to them
        }
        servers_ = Servers::start(world_, testing::options(data_dir, patient), 1).value();
        world_.run_for(kMinute);
    }
    template <class Response, class Request>
    void send(std::string_view method, const Request& request) {
        const auto response = servers_->call_sync<Response>(method, request);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        world_.run_for(5 * kSecond);
    }
    void connect(const model::Node& node) {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node;
        send<cluster::NodeHeartbeatResponse>("Node.Register", request);
    }
    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        send<cluster::JobRegisterResponse>("Job.Register", request);
    }
    // Reports `status` for the node's wanted allocations, and the others as complete.
    void set_status(const model::Node& node, const std::string& status) {
        cluster::NodeUpdateAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        for (const auto& record : current()->node_allocs(node.id())) {
            if (record->brief.client_terminal) continue;
            auto& update = *request.add_allocs();
            update.set_id(record->alloc->id());
            update.set_client_status(record->brief.server_terminal ? "complete" : status);
        }
        send<cluster::NodeUpdateAllocsResponse>("Node.UpdateAllocs", request);
    }
    void purge(const model::Node& node) {
        cluster::NodeDeregisterRequest request;
        request.add_node_ids(node.id());
        send<cluster::NodeUpdateResponse>("Node.Deregister", request);
    }
    // Runs the job on node a, saves a snapshot, and then drains the job to node b.
    void save_and_move(const model::Job& job, bool b_is_in_snapshot = true) {
        submit(job);
        set_status(a_, "running");
        sync_services(a_);
        if (b_is_in_snapshot) connect(b_);
        saved_ = current();
        if (!b_is_in_snapshot) connect(b_);
        cluster::NodeUpdateDrainRequest drain;
        drain.set_node_id(a_.id());
        drain.mutable_drain_spec()->set_deadline(-1);
        send<cluster::NodeUpdateResponse>("Node.UpdateDrain", drain);
        set_status(a_, "complete");
        set_status(b_, "running");
        sync_services(b_);
    }
    void restore() {
        EXPECT_TRUE(servers_->restore(*saved_));
        world_.run_for(5 * kSecond);
    }
    void lose_servers_and_restore() {
        lost_ = current();
        start_server();
        restore();
    }
    void come_back(const model::Node& node) {
        connect(node);
        cluster::InventoryRequest request;
        request.set_secret_id(node.secret_id());
        auto& inventory = *request.mutable_inventory();
        inventory.set_node_id(node.id());
        inventory.set_restore_index(current()->restored);
        for (const auto& record : lost_->node_allocs(node.id())) {
            auto& held = *inventory.add_allocs();
            *held.mutable_alloc() = record->alloc.whole();
            held.set_job_modify_index(record->job->job_modify_index());
            held.set_job_submit_time(record->job->submit_time());
            held.set_sticky_data(record->job->task_groups(0).ephemeral_disk().sticky());
        }
        send<cluster::WriteMeta>("Restores.Report", request);
    }

    // Registers a service for each of the node's running allocations. Its address is the node's name.
    void sync_services(const model::Node& node) {
        cluster::NodeUpdateServicesRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        request.set_all(true);
        for (const auto& record : current()->node_allocs(node.id())) {
            if (record->brief.terminal()) continue;
            auto& service = *request.add_services();
            service.set_id(record->alloc->id());
            service.set_alloc_id(record->alloc->id());
            service.set_service_name("web");
            service.set_address(node.name());
        }
        send<cluster::NodeUpdateServicesResponse>("Node.UpdateServices", request);
    }
    // Repeats the lookups of a template. Returns the service names, and then the addresses of the instances.
    std::string look_up() {
        cluster::ServiceInstancesRequest request;
        request.set_service_name("web");
        if (instances_) model::continue_lookup(*instances_, request);
        auto found =
            servers_->call_sync<cluster::ServiceInstancesResponse>("Service.Instances", request).value();
        if (instances_) model::keep_awaited_instances(*instances_, "", found);
        instances_ = found;
        auto names =
            servers_->call_sync<cluster::ServiceListResponse>("Service.List", cluster::ListRequest()).value();
        model::keep_awaited_services(names_, names);
        names_ = names;
        std::string text;
        for (const auto& group : names.namespaces())
            for (const auto& service : group.services()) text += service.service_name() + ":";
        for (const auto& instance : found.services()) text += instance.address();
        return text;
    }
    // Returns true if the leader accepts the node's claim to have seen this index as proof of a rollback.
    bool claims_rollback(const model::Node& node, uint64_t index) {
        const uint64_t before = current()->restored;
        cluster::NodeClientAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        request.set_highest_index(index);
        const auto list =
            servers_->call_sync<cluster::NodeClientAllocsResponse>("Node.GetClientAllocs", request);
        world_.run_for(5 * kSecond);
        EXPECT_EQ(list.has_value(), current()->restored == before);
        return current()->restored != before;
    }

    void finish_wait() { send<cluster::WriteMeta>("Restores.Finish", cluster::RestoreFinishRequest()); }
    static void set_release(model::Job& job, const std::string& release) {
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RELEASE"] = release;
    }

    // Describes what restoring `saved_` would do.
    std::string preview() {
        std::string text;
        const auto listed = preview_effects(*current(), *saved_, world_.unix_now());
        for (const auto& one : listed.effects())
            text += fmt::format("{} {}: {};", one.action(), one.name(), one.detail());
        return text;
    }
    StatePtr current() const { return servers_->state(); }
    // Describes the allocations that have not ended.
    std::string live() const {
        std::string text;
        current()->allocs.each([&](std::string_view, const AllocPtr& record) {
            if (!record->brief.terminal())
                text += fmt::format("{} on {};", record->brief.client_status, record->alloc->node_name());
        });
        return text;
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    std::unique_ptr<Servers> lost_servers_, servers_;
    model::Node a_ = simulated_node(world_, "a", 4, 1000, 4096),
                b_ = simulated_node(world_, "b", 4, 1000, 4096);
    model::Job web_ = testing::service_job("web", 1);
    StatePtr saved_, lost_;
    std::optional<cluster::ServiceInstancesResponse> instances_;
    cluster::ServiceListResponse names_;
};

TEST_F(RestoreRules, MovedAllocationKeepsRunningOnALateNode) {
    save_and_move(web_);
    lose_servers_and_restore();
    EXPECT_GT(current()->index, lost_->index);
    EXPECT_EQ(live(), "pending on a;");
    come_back(a_);
    world_.run_for(50 * kMinute);
    EXPECT_EQ(live(), "");
    come_back(b_);
    EXPECT_EQ(live(), "running on b;");
    EXPECT_FALSE(waits_for_nodes(*current()));
}

TEST_F(RestoreRules, NodeThatJoinedAfterTheSnapshotKeepsItsAllocation) {
    save_and_move(web_, /*b_is_in_snapshot=*/false);
    ASSERT_EQ(look_up(), "web:b");
    lose_servers_and_restore();
    EXPECT_EQ(look_up(), "web:b");
    come_back(b_);
    come_back(a_);
    EXPECT_EQ(live(), "running on b;");
}

TEST_F(RestoreRules, RepeatedLookupKeepsAMovedInstanceUntilItsNodeHasSentItsServices) {
    save_and_move(web_);
    ASSERT_EQ(look_up(), "web:b");
    lose_servers_and_restore();
    EXPECT_EQ(look_up(), "web:b");
    come_back(a_);
    sync_services(a_);
    EXPECT_EQ(look_up(), "web:b");
    come_back(b_);
    EXPECT_EQ(look_up(), "web:b");
    sync_services(b_);
    EXPECT_EQ(look_up(), "web:b");
    EXPECT_TRUE(instances_->awaited_nodes().empty());
    EXPECT_FALSE(names_.incomplete());
}

TEST_F(RestoreRules, RepeatedLookupDropsTheInstancesOfANodeThatIsGivenUp) {
    save_and_move(web_);
    ASSERT_EQ(look_up(), "web:b");
    lose_servers_and_restore();
    come_back(a_);
    sync_services(a_);
    finish_wait();
    EXPECT_EQ(look_up(), "");
}

TEST_F(RestoreRules, NodeThatIsAheadOfTheLeaderTurnsARollbackIntoARestore) {
    start_server(dir_.path);
    connect(a_);
    submit(web_);
    set_status(a_, "running");
    lost_ = current();
    EXPECT_FALSE(claims_rollback(a_, current()->index));
    EXPECT_FALSE(claims_rollback(a_, UINT64_MAX));
    ASSERT_TRUE(claims_rollback(a_, current()->index + 100));
    EXPECT_EQ(live(), "pending on a;");
    come_back(a_);
    EXPECT_EQ(live(), "running on a;");
    EXPECT_FALSE(waits_for_nodes(*current()));
    EXPECT_FALSE(claims_rollback(a_, current()->index + 100)) << "without another election";
    servers_->kill(0);
    ASSERT_TRUE(servers_->revive(0));
    world_.run_for(kMinute);
    EXPECT_TRUE(claims_rollback(a_, current()->index + 100));
}

TEST_F(RestoreRules, ClaimOfARollbackIsIgnoredLongAfterTheElection) {
    world_.run_for(10 * kMinute);
    EXPECT_FALSE(claims_rollback(a_, current()->index + 100));
}

TEST_F(RestoreRules, DrainDuringTheWaitIsReportedAsPaused) {
    save_and_move(web_);
    lose_servers_and_restore();
    cluster::NodeUpdateDrainRequest drain;
    drain.set_node_id(a_.id());
    drain.mutable_drain_spec()->set_deadline(kMinute);
    send<cluster::NodeUpdateResponse>("Node.UpdateDrain", drain);
    const auto paused = [&] {
        const auto found = find_node_problems(*current(), {}, world_.unix_now(), [](auto) { return true; });
        return std::ranges::count(found, "drain-paused", &cluster::Problem::kind);
    };
    EXPECT_EQ(paused(), 1);
    finish_wait();
    EXPECT_EQ(paused(), 0);
}

TEST_F(RestoreRules, WaitEndsAnHourAfterTheLastReturn) {
    save_and_move(web_);
    lose_servers_and_restore();
    world_.run_for(2 * kHour);
    EXPECT_EQ(count_missing_nodes(*current()), 2u);
    come_back(a_);
    world_.run_for(kHour + kMinute);
    EXPECT_EQ(current()->node(b_.id())->status(), "down");
    EXPECT_EQ(live(), "pending on a;");
    come_back(b_);
    EXPECT_EQ(live(), "pending on a;");
    EXPECT_EQ(current()->node(b_.id())->restore().kept_size(), 1);
}

TEST_F(RestoreRules, ReplacementFollowsTheDiskWithoutWaitingForOtherNodes) {
    web_.mutable_task_groups(0)->mutable_ephemeral_disk()->set_sticky(true);
    save_and_move(web_);
    set_release(web_, "2");
    submit(web_);
    set_status(b_, "running");
    lose_servers_and_restore();
    come_back(b_);
    EXPECT_EQ(live(), "pending on b;");
}

TEST_F(RestoreRules, WorkThatAMissingNodeFinishedDoesNotRepeat) {
    save_and_move(testing::batch_job("work", 1));
    set_status(b_, "complete");
    lose_servers_and_restore();
    come_back(a_);
    EXPECT_EQ(live(), "");
    EXPECT_EQ(current()->job("default", "work")->status(), "pending");
    come_back(b_);
    EXPECT_EQ(live(), "");
    EXPECT_EQ(current()->job("default", "work")->status(), "dead");
}

TEST_F(RestoreRules, NodeThatReturnsAfterTheWaitOffersItsDisk) {
    web_.mutable_task_groups(0)->mutable_ephemeral_disk()->set_sticky(true);
    submit(web_);
    set_status(a_, "running");
    saved_ = current();
    set_release(web_, "2");
    submit(web_);
    set_status(a_, "running");
    lose_servers_and_restore();
    finish_wait();
    come_back(a_);
    ASSERT_EQ(live(), "pending on a;");
    const auto kept = current()->node(a_.id())->restore().kept(0).id();
    for (const auto& record : current()->node_allocs(a_.id())) {
        if (record->brief.terminal()) continue;
        EXPECT_EQ(handover_of(*current(), *record, 0).predecessors(0).alloc_id(), kept);
    }
}

TEST_F(RestoreRules, NodeThatReturnsAfterTheWaitDoesNotRepeatItsWork) {
    submit(testing::batch_job("work", 1));
    set_status(a_, "running");
    saved_ = current();
    set_status(a_, "complete");
    lose_servers_and_restore();
    finish_wait();
    come_back(a_);
    EXPECT_EQ(live(), "");
    EXPECT_EQ(current()->job("default", "work")->status(), "dead");
}

TEST_F(RestoreRules, PreviewCountsAllocationsInBothDirections) {
    web_.mutable_task_groups(0)->mutable_update()->set_max_parallel(0);
    submit(web_);
    set_status(a_, "running");
    saved_ = current();
    set_release(web_, "2");
    web_.mutable_task_groups(0)->set_count(2);
    submit(web_);
    set_status(a_, "running");
    EXPECT_EQ(preview(), "change web: version 1 to 0, stops 2 and starts 1 allocation(s);");
    const auto newer = current();
    restore();
    set_status(a_, "running");
    saved_ = newer;
    EXPECT_EQ(preview(), "change web: version 0 to 1, stops 1 and starts 2 allocation(s);");
}

TEST_F(RestoreRules, PreviewNamesAPromotionThatItUndoes) {
    web_.mutable_task_groups(0)->mutable_update()->set_max_parallel(1);
    web_.mutable_task_groups(0)->mutable_update()->set_canary(1);
    submit(web_);
    set_status(a_, "running");
    set_release(web_, "2");
    submit(web_);
    saved_ = current();
    EXPECT_EQ(preview(), "");
    auto promoted = *current()->latest_deployment("default", "web");
    promoted.mutable_task_groups()->begin()->second.set_promoted(true);
    State later = *current();
    later.deployments.put(std::make_shared<const model::Deployment>(promoted));
    const auto listed = preview_effects(later, *saved_, world_.unix_now());
    ASSERT_EQ(listed.effects_size(), 1);
    EXPECT_EQ(listed.effects(0).detail(), "the deployment of version 1 returns to its saved state");
}

TEST_F(RestoreRules, PurgedNodeStaysRemovedAndItsWorkFinished) {
    save_and_move(testing::batch_job("work", 1));
    set_status(b_, "complete");
    purge(b_);
    restore();
    EXPECT_FALSE(current()->node(b_.id()));
    EXPECT_EQ(current()->job("default", "work")->status(), "dead");
}

TEST_F(RestoreRules, FinishedPeriodicRunIsNotLaunchedAgain) {
    auto job = testing::batch_job("cron", 1);
    job.mutable_periodic()->set_spec("0 * * * *");
    submit(job);
    saved_ = current();
    ASSERT_TRUE(world_.run_until([&] { return !live().empty(); }, 2 * kHour));
    set_status(a_, "complete");
    const auto finished = current();
    restore();
    EXPECT_EQ(current()->jobs.size(), 1u);
    lose_servers_and_restore();
    lost_ = finished;
    come_back(a_);
    EXPECT_EQ(current()->jobs.size(), 1u);
    EXPECT_TRUE(world_.run_until([&] { return !live().empty(); }, 2 * kHour));
}

TEST_F(RestoreRules, NodeOfAnotherPoolHasNothingAdopted) {
    save_and_move(web_);
    lose_servers_and_restore();
    b_.set_node_pool("other");
    come_back(b_);
    EXPECT_TRUE(current()->node_allocs(b_.id()).empty());
}

TEST_F(RestoreRules, OlderClientReturnsWithoutAnInventory) {
    (*a_.mutable_attributes())["drover.feature_level"] = "2";
    submit(web_);
    set_status(a_, "running");
    saved_ = current();
    lose_servers_and_restore();
    connect(a_);
    EXPECT_FALSE(waits_for_nodes(*current()));
    set_status(a_, "complete");
    EXPECT_EQ(live(), "pending on a;");
}

TEST_F(RestoreRules, NewerSnapshotAfterTheWrongOneWaitsForItsNodes) {
    const auto older = current();
    save_and_move(web_);
    const auto newer = std::exchange(saved_, older);
    lose_servers_and_restore();
    saved_ = newer;
    restore();
    come_back(b_);
    EXPECT_EQ(live(), "running on b;");
}

TEST_F(RestoreRules, RemovedMachinesAndJoinTokensDoNotReturn) {
    State restored = *current();
    restored.machines.put(std::make_shared<const cluster::Machine>());
    restored.join_tokens.put(std::make_shared<const cluster::JoinToken>());
    restored.restored = ++restored.index;
    reconcile_restored(restored, *current(), current()->index, world_.unix_now());
    EXPECT_TRUE(restored.machines.empty());
    EXPECT_TRUE(restored.join_tokens.empty());
}

}  // namespace
}  // namespace drover::server::sim
