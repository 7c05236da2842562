// SPDX-License-Identifier: Apache-2.0
// The rules of a restore for nodes and allocations.
#include "tests/sim/cluster/restore_fixture.h"

namespace drover::server::sim {
namespace {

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
