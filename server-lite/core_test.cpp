// SPDX-License-Identifier: Apache-2.0
// How a cluster begins; what the leader sees to when two log entries cross, neither knowing of the other, and
// when the log takes no writes for a while. Method: the entries are put into the log in the order that the
// race would give them; a log between the core and the real one refuses what a test names.
#include "server-lite/core.h"

#include "model/status.h"
#include "server-lite/log/raft_io/raft_log.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using testing::eventually;

TEST_F(CoreTest, TakesTheSchedulerConfigurationOfANewClusterFromItsOptions) {
    testing::TempDir dir;
    bool paused = true;
    const auto say = [&](auto& config) {
        auto& scheduler = *config.mutable_server()->mutable_default_scheduler_config();
        scheduler.set_reject_job_registration(true);
        scheduler.set_pause_eval_broker(paused);
    };
    start(testing::options(dir.path, say));
    EXPECT_FALSE(core_->term()->evaluations.broker.enabled());
    put(register_node_command());  // behind what the start has proposed
    const auto config = core_->store.snapshot()->config();
    EXPECT_TRUE(config.reject_job_registration());
    EXPECT_TRUE(config.pause_eval_broker());

    paused = false;
    core_.reset();  // the directory is free
    start(testing::options(dir.path, say));
    EXPECT_FALSE(core_->term()->evaluations.broker.enabled()) << "the cluster is not new any more";
}

TEST_F(CoreTest, EvaluatesWhatWasPlacedWhileItsNodeWasLost) {
    using Commands = std::vector<cmd::Command>;
    for (const auto& crossing :
         {Commands{placement(), node_down_command()}, Commands{node_down_command(), placement()},
          Commands{placement(), remove_node_command()}, Commands{remove_node_command(), placement()}}) {
        start();
        put(register_job_command());
        put(register_node_command());
        for (const auto& command : crossing) put(command);
        EXPECT_TRUE(eventually([&] { return lost(); })) << crossing[0].ShortDebugString();
    }
}

// The server ended between the two entries and the look at what came of them.
TEST_F(CoreTest, EvaluatesAtItsStartWhatWasPlacedOnALostNode) {
    testing::TempDir dir;
    {
        StateStore store;
        Fsm fsm(store);
        raft::RaftLogOptions options;
        options.dir = dir.path + "/server";
        struct : raft::Leadership {
            void begin(uint64_t) override {}
            void end() override {}
        } nobody;
        auto log = raft::RaftLog::open(options, runtime_, nullptr, fsm);
        ASSERT_TRUE(log) << log.error().message();
        (*log)->start("", nobody);
        for (const auto& command :
             {register_job_command(), register_node_command(), placement(), node_down_command()}) {
            std::promise<bool> written;
            (*log)->propose(command.SerializeAsString(), 0,
                            [&](Result<uint64_t> index) { written.set_value(index.has_value()); });
            ASSERT_TRUE(testing::await(written.get_future()));
        }
    }
    start(testing::options(dir.path));
    EXPECT_TRUE(eventually([&] { return lost(); }));
}

TEST_F(CoreTest, PlacesNothingForAJobThatWasPurgedMeanwhile) {
    start();
    put(register_node_command());
    put(register_job_command());
    auto late = placement();
    late.mutable_plan()->set_job_create_index(job_create_index());
    cmd::Command purge;
    purge.mutable_job_deregister()->set_namespace_(job_.namespace_());
    purge.mutable_job_deregister()->set_job_id(job_.id());
    purge.mutable_job_deregister()->set_purge(true);
    put(std::move(purge));
    put(register_job_command());  // again, with the same version
    put(late);
    EXPECT_EQ(placed(), 0u);
    late.mutable_plan()->set_job_create_index(job_create_index());
    put(late);
    EXPECT_EQ(placed(), 1u);
}

TEST_F(CoreTest, KeepsTheHistoryOfAJobThatCameBackBeforeItWasCollected) {
    start();
    put(register_node_command());
    put(register_job_command());
    put(placement());
    cmd::Command collect;
    auto& reap = *collect.mutable_reap();
    reap.add_allocs(alloc_id_);
    auto& ref = *reap.add_jobs();
    ref.set_namespace_(job_.namespace_());
    ref.set_id(job_.id());
    put(collect);
    EXPECT_EQ(placed(), 1u);
    cmd::Command stop;
    stop.mutable_job_deregister()->set_namespace_(job_.namespace_());
    stop.mutable_job_deregister()->set_job_id(job_.id());
    put(std::move(stop));
    put(collect);
    EXPECT_EQ(placed(), 1u) << "it is running still";
}

// `job stop`, then `job stop -no-shutdown-delay`.
TEST_F(CoreTest, TellsAClientToHurryWithWhatItStopsAlready) {
    start();
    put(register_node_command());
    put(register_job_command());
    put(placement());
    cmd::Command stop;
    auto& deregister = *stop.mutable_job_deregister();
    deregister.set_namespace_(job_.namespace_());
    deregister.set_job_id(job_.id());
    put(stop);
    const uint64_t told = alloc()->alloc->alloc_modify_index();
    deregister.set_no_shutdown_delay(true);
    put(stop);
    EXPECT_GT(alloc()->alloc->alloc_modify_index(), told);
}

TEST_F(CoreTest, MovesWhatWasPlacedWhileADrainBegan) {
    start();
    put(register_job_command());
    put(register_node_command());
    auto other = placement();  // it keeps the drain from ending at once
    other.mutable_plan()->mutable_placements(0)->set_id(runtime_.new_uuid());
    put(std::move(other));
    put(drain_command());
    put(placement());
    EXPECT_TRUE(eventually([&] { return alloc()->alloc->desired_transition().migrate(); }));
}

TEST_F(CoreTest, MovesWhatWasPlacedWhileADrainEnded) {
    start();
    put(register_job_command());
    put(register_node_command());
    bool placed = false;
    refuse([&](const cmd::Command& c) {
        if (c.node_drain().completed() && !std::exchange(placed, true))
            log_->propose(placement().SerializeAsString(), 0,
                          [](Result<uint64_t> index) { EXPECT_TRUE(index); });
        return false;
    });
    put(drain_command());
    EXPECT_TRUE(eventually([&] { return alloc() && alloc()->alloc->desired_transition().migrate(); }));
}

TEST_F(CoreTest, LetsWorkBeThatFinishedWhileItWasToMove) {
    job_.set_type("batch");
    start();
    put(register_job_command());
    put(register_node_command());
    put(placement());
    cmd::Command moves, finishes, stops;
    (*moves.mutable_alloc_transition()->mutable_transitions())[alloc_id_].set_migrate(true);
    auto& update = *finishes.mutable_alloc_client_update()->add_allocs();
    update.set_id(alloc_id_);
    update.set_client_status("complete");
    auto& stop = *stops.mutable_plan()->add_stops();
    stop.set_alloc_id(alloc_id_);
    stop.set_desired_status("stop");
    auto successor = placement();
    successor.mutable_plan()->mutable_placements(0)->set_id(runtime_.new_uuid());
    successor.mutable_plan()->mutable_placements(0)->set_previous_allocation(alloc_id_);
    stops.mutable_plan()->MergeFrom(successor.plan());
    put(moves);
    put(finishes);
    put(stops);
    EXPECT_EQ(alloc()->alloc->desired_status(), "run");
    EXPECT_EQ(alloc()->alloc->next_allocation(), "");
}

TEST_F(CoreTest, MovesWhatWasToldToWhileItWasUpdatedInPlace) {
    start();
    put(register_job_command());
    put(register_node_command());
    put(placement());
    cmd::Command update, moves;
    update.mutable_plan()->set_namespace_(job_.namespace_());
    update.mutable_plan()->set_job_id(job_.id());
    *update.mutable_plan()->add_updates() = *alloc()->alloc;
    (*moves.mutable_alloc_transition()->mutable_transitions())[alloc_id_].set_migrate(true);
    put(moves);
    put(update);
    EXPECT_TRUE(alloc()->alloc->desired_transition().migrate());
}

TEST_F(CoreTest, KeepsANodeThatIsHeardOfWhileItIsBeingMarkedDown) {
    start();
    put(register_node_command());
    core_->term()->heartbeats.start(node_.id(), 0);
    run_due_timers();  // the work that the expired heartbeat has posted is still queued
    ASSERT_EQ(core_->store.snapshot()->node(node_.id())->status(), "ready");
    core_->term()->heartbeats.reset(node_.id());
    core_->pool.stop();                  // runs what waits
    put(cmd::Command(drain_command()));  // behind whatever that proposed
    EXPECT_EQ(core_->store.snapshot()->node(node_.id())->status(), "ready");
    EXPECT_EQ(core_->term()->heartbeats.active(), 1u);
}

TEST_F(CoreTest, LeavesAnEvaluationToItsWorkerWhileTheLogStalls) {
    ServerOptions options = testing::options();
    options.eval_nack_timeout_ns = 300 * kMillisecond;
    start(options);
    put(register_job_command());
    put(register_node_command());
    cmd::Command command;
    *command.mutable_eval_upsert()->add_evals() = new_eval(core_->runtime, job_, model::kTriggerJobRegister);
    std::promise<void> go_on;
    core_->replica.propose(std::move(command), [&](Result<uint64_t>) {
        testing::await(go_on.get_future());
    });  // on the log's thread
    const auto out = [&] { return core_->term()->evaluations.broker.stats().unacked; };
    EXPECT_TRUE(eventually([&] { return out() == 1; }));
    EXPECT_FALSE(testing::simulation().run_until([&] { return out() == 0; }, kSecond));
    go_on.set_value();
    EXPECT_TRUE(eventually([&] { return out() == 0; }));
    EXPECT_EQ(placed(), 1u);
}

TEST_F(CoreTest, WritesNothingOfAJobThatStillHasNoRoom) {
    auto& memory = *node_.mutable_node_resources()->mutable_memory();
    const auto enough = memory.memory_mb();
    memory.set_memory_mb(1);
    start();
    put(register_job_command());
    put(register_node_command());
    evaluate();
    ASSERT_TRUE(eventually([&] { return is_blocked(); }));
    put(register_node_command());  // the first look at what waits is written
    ASSERT_TRUE(eventually([&] { return is_blocked(); }));
    const auto before = put(register_node_command());
    ASSERT_TRUE(eventually([&] { return is_blocked(); }));
    EXPECT_EQ(core_->log->standing().last_index, before);
    memory.set_memory_mb(enough);
    put(register_node_command());
    EXPECT_TRUE(eventually([&] { return placed() == 1; }));
}

TEST_F(CoreTest, UsesTheFirstRoomAtOnceAndWhatComesSoonAfterTogether) {
    job_.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(1 << 30);
    start();
    put(register_job_command());
    put(register_node_command());
    evaluate();
    ASSERT_TRUE(eventually([&] { return is_blocked(); }));
    put(register_node_command());
    testing::run_until_idle();
    ASSERT_TRUE(is_blocked());
    for (int i = 0; i < 3; ++i) put(register_node_command());
    testing::run_until_idle();
    EXPECT_TRUE(core_->term()->evaluations.blocked.has_room());
    EXPECT_EQ(core_->term()->evaluations.blocked.size(), 1u);
    EXPECT_TRUE(eventually([&] { return is_blocked(); }));
}

TEST_F(CoreTest, EndsADrainWhoseEndWasNotWritten) {
    start();
    put(register_node_command());
    refuse([](const cmd::Command& c) { return c.node_drain().completed(); });
    put(drain_command());
    EXPECT_TRUE(eventually([&] { return !core_->store.snapshot()->node(node_.id())->has_drain_strategy(); }));
    EXPECT_TRUE(log_->hit());
}

TEST_F(CoreTest, FailsADeploymentWhoseEndWasNotWritten) {
    start();
    put(register_job_command());
    put(register_node_command());
    refuse([](const cmd::Command& c) { return c.has_deployment_update(); });
    auto command = rollout();
    auto& placed = *command.mutable_plan()->mutable_placements(0);
    placed.set_deployment_id("d");
    placed.mutable_deployment_status()->set_healthy(false);
    put(std::move(command));
    EXPECT_TRUE(eventually([&] { return deployment_status() == "failed"; }));
    EXPECT_TRUE(log_->hit());
}

TEST_F(CoreTest, CancelsADroppedEvaluationThoughThatWasNotWrittenAtOnce) {
    start();
    put(register_job_command());
    refuse([](const cmd::Command& c) {
        return c.eval_upsert().evals_size() > 0 &&
               c.eval_upsert().evals(0).status() == model::kEvalStatusCancelled;
    });
    cmd::Command command;
    for (int i = 0; i < 2; ++i) {
        auto& eval = *command.mutable_eval_upsert()->add_evals();
        eval = new_eval(core_->runtime, job_, model::kTriggerJobRegister);
        eval.set_status(std::string(model::kEvalStatusBlocked));
    }
    put(std::move(command));
    EXPECT_TRUE(eventually([&] {
        const auto evals = core_->store.snapshot()->job_evals(job_.namespace_(), job_.id());
        return std::count_if(evals.begin(), evals.end(), [](const EvalPtr& eval) {
                   return eval->status() == model::kEvalStatusCancelled;
               }) == 1;
    }));
    EXPECT_TRUE(log_->hit());
}

}  // namespace
}  // namespace drover::server
