// SPDX-License-Identifier: Apache-2.0
// Checks that no work is lost with leadership. Each test starts an operation, ends the term, and expects a
// later term to finish it.
#include "server-lite/leader/term.h"

#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using testing::eventually;

class TermTest : public CoreTest {
 protected:
    explicit TermTest(Runtime& runtime = testing::simulation()) : CoreTest(runtime) {}

    // Starts a new term before the current one has reacted to the last write.
    void change_terms() {
        log_->lose();
        EXPECT_EQ(core_->term(), nullptr);
        log_->regain();
        EXPECT_NE(core_->term(), nullptr);
    }
    // Retries a proposal across leader changes, as a client would.
    void propose_until_applied(const cmd::Command& command) {
        for (;;) {
            std::promise<Result<uint64_t>> promise;
            core_->replica.propose(command,
                                   [&](Result<uint64_t> index) { promise.set_value(std::move(index)); });
            const auto index = testing::await(promise.get_future());
            if (index) return;
            ASSERT_TRUE(index.error().code() == Code::Unavailable || index.error().code() == Code::Cancelled)
                << index.error().message();
            std::this_thread::yield();
        }
    }
    bool draining() const { return core_->store.snapshot()->node(node_.id())->has_drain_strategy(); }
};

// Runs on real threads that race with leadership changes, so that ThreadSanitizer can check them too.
class ThreadedTermTest : public TermTest {
 protected:
    ThreadedTermTest() : TermTest(system_runtime()) {}
};

TEST_F(TermTest, RejectsProposalsAfterLosingLeadership) {
    start();
    put(register_node_command());
    const auto old = core_->term();
    log_->lose();
    EXPECT_FALSE(core_->leader());
    std::promise<Code> refused, of_old_term;
    core_->replica.propose(register_job_command(),
                           [&](const Result<uint64_t>& index) { refused.set_value(index.error().code()); });
    EXPECT_EQ(testing::await(refused.get_future()), Code::Unavailable);
    EXPECT_EQ(old->plans.submit({}).error().code(), Code::Cancelled);
    log_->regain();
    // A proposal from an old term is rejected in the new one.
    old->propose(register_job_command(),
                 [&](const Result<uint64_t>& index) { of_old_term.set_value(index.error().code()); });
    EXPECT_EQ(testing::await(of_old_term.get_future()), Code::Cancelled);
    put(register_job_command());
}

TEST_F(TermTest, ResumesPendingEvaluations) {
    start();
    put(register_node_command());
    put(register_job_command());
    evaluate();
    change_terms();
    EXPECT_TRUE(eventually([&] { return placed() == 1; }));
}

TEST_F(TermTest, ResumesBlockedEvaluations) {
    start();
    put(register_job_command());
    evaluate();
    ASSERT_TRUE(eventually([&] { return is_blocked(); }));
    change_terms();
    put(register_node_command());
    EXPECT_TRUE(eventually([&] { return placed() == 1; }));
}

TEST_F(TermTest, ResumesADrain) {
    start();
    put(register_job_command());
    put(register_node_command());
    put(placement());
    put(drain_command());
    change_terms();
    EXPECT_TRUE(eventually([&] { return alloc()->alloc->desired_transition().migrate(); }));
    cmd::Command finishes;
    auto& update = *finishes.mutable_alloc_client_update()->add_allocs();
    update.set_id(alloc_id_);
    update.set_client_status("complete");
    put(finishes);
    change_terms();
    EXPECT_TRUE(eventually([&] { return !draining(); }));
}

TEST_F(TermTest, ResumesProgressDeadlines) {
    start();
    put(register_job_command());
    put(register_node_command());
    auto command = rollout();
    auto& group = command.mutable_plan()->mutable_deployment()->mutable_task_groups()->at("g");
    group.set_progress_deadline(kMillisecond);
    group.set_require_progress_by(runtime_.unix_now() + 10 * kMillisecond);
    put(std::move(command));
    change_terms();
    EXPECT_TRUE(eventually([&] { return deployment_status() == "failed"; }));
}

TEST_F(TermTest, ResumesAutoPromotion) {
    start();
    put(register_job_command());
    put(register_node_command());
    auto command = rollout();
    auto& deployment = *command.mutable_plan()->mutable_deployment();
    deployment.set_job_create_index(job_create_index());
    auto& group = deployment.mutable_task_groups()->at("g");
    group.set_auto_promote(true);
    group.set_desired_canaries(1);
    command.mutable_plan()->mutable_placements(0)->set_deployment_id("d");
    command.mutable_plan()->mutable_placements(0)->mutable_deployment_status()->set_canary(true);
    put(std::move(command));
    cmd::Command healthy;
    auto& update = *healthy.mutable_alloc_client_update()->add_allocs();
    update.set_id(alloc_id_);
    update.set_deployment_id("d");
    update.set_client_status("running");
    update.mutable_deployment_status()->set_healthy(true);
    put(std::move(healthy));
    change_terms();
    EXPECT_TRUE(eventually(
        [&] { return core_->store.snapshot()->deployment("d")->task_groups().at("g").promoted(); }));
    EXPECT_FALSE(alloc()->alloc->deployment_status().canary());
    EXPECT_TRUE(eventually([&] { return deployment_status() == "successful"; }));
}

TEST_F(TermTest, ResumesHeartbeatTimers) {
    start(testing::options(
        "", [](auto& config) { config.mutable_server()->set_failover_heartbeat_ttl(50 * kMillisecond); }));
    put(register_job_command());
    put(register_node_command());
    put(placement());
    core_->term()->heartbeats.reset(node_.id());
    change_terms();
    EXPECT_TRUE(eventually([&] { return lost(); }));
}

TEST_F(TermTest, ResumesLockExpiry) {
    start();
    std::promise<std::string> key;
    core_->term()->keys.active([&](const Result<std::string>& id) { key.set_value(id ? *id : ""); });
    cmd::Command command;
    auto& change = *command.mutable_variable_change();
    change.set_action(cmd::VariableChange::LOCK);
    change.set_namespace_("default");
    change.set_path("leader");
    change.set_lock_id("l");
    change.set_key_id(testing::await(key.get_future()));
    change.mutable_lock()->set_ttl(50 * kMillisecond);
    change.mutable_lock()->set_lock_delay(kMillisecond);
    put(std::move(command));
    const auto locked = [&] {
        bool out = false;
        core_->store.snapshot()->variables.each(
            [&](std::string_view, const RowPtr<Variables>& variable) { out |= variable->meta().has_lock(); });
        return out;
    };
    ASSERT_TRUE(locked());
    change_terms();
    EXPECT_TRUE(eventually([&] { return !locked(); }));
}

TEST_F(TermTest, IgnoresAnUncommittedRestartGrant) {
    start();
    put(register_job_command());
    put(register_node_command());
    put(placement());
    cmd::Command starts;
    auto& update = *starts.mutable_alloc_client_update()->add_allocs();
    update.set_id(alloc_id_);
    update.set_node_id(node_.id());
    update.set_client_status("running");
    put(starts);
    const auto take = [&](Leader& term) {
        std::promise<Result<cluster::TakeTurnResponse>> answer;
        term.restarts.take(alloc_id_, RollingRestart::Cause::Template,
                           [&](auto result) { answer.set_value(std::move(result)); });
        return testing::await(answer.get_future());
    };
    const auto old = core_->term();
    log_->lose();
    EXPECT_EQ(take(*old).error().code(), Code::Cancelled);
    log_->regain();
    const auto taken = take(*core_->term());
    ASSERT_TRUE(taken) << taken.error().message();
    EXPECT_EQ(taken->held_by(), "");
}

TEST_F(ThreadedTermTest, KeepsARootKeyCreatedDuringALeaderChange) {
    start();
    for (int i = 0; i < 20; ++i) {
        std::promise<Result<std::string>> answer;
        const auto term = core_->term();
        std::thread loses([&] { change_terms(); });
        term->keys.rotate({}, [&](Result<std::string> id) { answer.set_value(std::move(id)); });
        const auto id = testing::await(answer.get_future());
        loses.join();
        if (id) {
            EXPECT_TRUE(core_->keyring->has(*id));
        }
        const auto active = core_->store.snapshot()->active_root_key();
        if (active) {
            EXPECT_TRUE(core_->keyring->has(active->key_id())) << "the log names a key that is gone";
        }
    }
}

// A lagging server installs a snapshot and then becomes leader.
TEST_F(TermTest, BeginsFromAnInstalledSnapshot) {
    start();
    put(register_node_command());
    put(register_job_command());
    cmd::Command asks;
    *asks.mutable_eval_upsert()->add_evals() = new_eval(core_->runtime, job_, model::kTriggerJobRegister);
    std::vector<std::string> records;
    {
        State ahead = *core_->store.snapshot();
        Changes ignored;
        ASSERT_TRUE(apply_command(ahead, ahead.index + 1, std::move(asks), ignored));
        ASSERT_TRUE(write_state(ahead, [&](std::string_view record) -> Status {
            records.emplace_back(record);
            return {};
        }));
    }
    log_->lose();
    std::atomic<bool> told{false};
    core_->store.watch({watch::table(TableId::Evals)}, [&] { told = true; });
    log_->on_apply_thread([&] {
        size_t next = 0;
        EXPECT_TRUE(core_->fsm.restore([&]() -> Result<std::optional<std::string>> {
            if (next == records.size()) return std::optional<std::string>();
            return std::optional<std::string>(records[next++]);
        }));
    });
    EXPECT_TRUE(told) << "blocking queries are woken";
    log_->regain();
    EXPECT_TRUE(eventually([&] { return placed() == 1; }));
}

TEST_F(ThreadedTermTest, LosesNoWorkAcrossLeaderChangesUnderLoad) {
    constexpr int kTerms = 300, kJobs = 80, kCount = 3;
    start();
    put(register_node_command());
    const auto leaving = std::exchange(*node_.mutable_id(), runtime_.new_uuid());
    put(register_node_command());
    std::atomic<bool> registered{false};
    std::thread terms([&] {
        for (int i = 0; i < kTerms || !registered; ++i) {
            log_->lose();
            log_->regain();
        }
    });
    std::vector<model::Job> jobs;
    for (int i = 0; i < kJobs; ++i) {
        jobs.push_back(testing::service_job(fmt::format("job-{}", i), kCount));
        model::canonicalize(jobs.back(), {});
        cmd::Command command;
        *command.mutable_job_upsert()->mutable_job() = jobs.back();
        *command.mutable_job_upsert()->mutable_eval() =
            new_eval(core_->runtime, jobs.back(), model::kTriggerJobRegister);
        propose_until_applied(command);
        if (i != kJobs / 2) continue;
        cmd::Command down;
        down.mutable_node_status()->set_node_id(leaving);
        down.mutable_node_status()->set_status("down");
        propose_until_applied(down);
    }
    registered = true;
    terms.join();
    // Every job has exactly its count of allocations, all on the remaining node.
    const auto settled = [&] {
        const auto state = core_->store.snapshot();
        return std::all_of(jobs.begin(), jobs.end(), [&](const model::Job& job) {
            int there = 0;
            for (const auto& record : state->job_allocs(job.namespace_(), job.id()))
                if (!model::terminal(*record->alloc))
                    there += record->alloc->node_id() == node_.id() ? 1 : 1000;
            return there == kCount;
        });
    };
    EXPECT_TRUE(eventually(settled));
    EXPECT_TRUE(eventually([&] {
        size_t open = 0;
        core_->store.snapshot()->evals.each(
            [&](std::string_view, const EvalPtr& eval) { open += !model::eval_terminal(eval->status()); });
        return open == 0;
    })) << "an evaluation was forgotten";
    EXPECT_TRUE(settled());
}

}  // namespace
}  // namespace drover::server
