// SPDX-License-Identifier: Apache-2.0
// Tests the runners and the TaskReaper with a driver whose outside system fails, or that has unknown tasks.
#include "agent/testing/test_agent.h"
#include "model/migration_hold.h"
#include "proto/model/inventory.pb.h"

namespace drover::agent {
namespace {

class OutageTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        driver_->list_error.reset();
        alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->set_kill_timeout(kMillisecond);
    }
    TaskReaper& reaper() { return *agent_->deps().tasks.reaper; }
    void change_driver(const std::function<void()>& change) {
        const std::lock_guard lock(driver_->mutex);
        change();
    }
    void run() {
        boot();
        give();
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    }
    void stop(bool force = false) {
        alloc_.set_desired_status("stop");
        alloc_.mutable_desired_transition()->set_force_stop(force);
        alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
        give();
    }
    // Fails every stop and destroy with a plain error, as drivers of released SDKs do during an outage.
    void begin_outage() {
        change_driver([&] { driver_->stop_error = driver_->destroy_error = Error(Code::Unknown, "away"); });
    }
    void end_outage() {
        change_driver([&] { driver_->stop_error = driver_->destroy_error = std::nullopt; });
    }
    std::string add_orphan(const std::string& alloc_id, const char* suffix = "0badc0de") {
        const auto task_id = fmt::format("{}/server/{}", alloc_id, suffix);
        change_driver([&] { driver_->tasks[task_id].held = false; });
        return task_id;
    }
    bool is_removed(const std::string& task_id) {
        return driver_->wait_until([&] { return !driver_->tasks.contains(task_id); });
    }
    bool all_removed() {
        return driver_->wait_until([&] { return driver_->tasks.empty(); });
    }
    // Returns the reported problems, as "KIND: error" each.
    std::string problems() {
        model::NodeReport report;
        reaper().report(report);
        std::string text;
        for (const auto& one : report.plugin_problems())
            text += fmt::format("{}: {}", PluginProblem::Kind_Name(one.kind()), one.error());
        return text;
    }
    static bool soon(const std::function<bool()>& condition) {
        for (const int64_t until = mono_now() + 2 * kMinute; !condition();
             std::this_thread::sleep_for(std::chrono::milliseconds(5)))
            if (mono_now() > until) return false;
        return true;
    }
    bool reports(const std::string& expected) {
        return soon([&] { return problems() == expected; });
    }
    // Waits until the reaper has seen an orphan and has swept since. Removing an abandoned task shows that.
    void expect_spared(const std::string& task_id) {
        reaper().watch("fake");
        ASSERT_TRUE(soon([&] { return !reaper().orphaned_allocs().empty(); }));
        reaper().abandon("fake", new_uuid() + "/probe/1", "probe");
        ASSERT_TRUE(soon([&] { return reaper().abandoned().empty(); }));
        const std::lock_guard lock(driver_->mutex);
        EXPECT_TRUE(driver_->tasks.contains(task_id));
    }
    bool has_stored_leftovers() const {
        return !list_dir(dir_ + "/leftover-tasks").value_or(std::vector<std::string>()).empty();
    }
};

TEST_F(OutageTest, AStoppedTaskIsDestroyedAfterTheOutageEvenByTheNextAgent) {
    run();
    begin_outage();
    stop();
    ASSERT_TRUE(shows("Cannot stop the task: away"));
    ASSERT_TRUE(shows("Not cleaned up yet: away"));
    boot(nullptr, nullptr, "b2");
    ASSERT_TRUE(reports("TASK_NOT_REMOVED: away"));
    EXPECT_FALSE(agent_->registry->collect(alloc_.id()));
    end_outage();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_TRUE(all_removed());
    EXPECT_EQ(problems(), "");
}

TEST_F(OutageTest, AnAnnotatedEventReportsAnUnreachableTaskAndAnotherWithdrawsIt) {
    run();
    sdk::TaskEvent event;
    change_driver([&] { event.task_id = driver_->tasks.begin()->first; });
    event.alloc_id = alloc_.id();
    event.task_name = "server";
    event.annotations = {{"drover.unreachable", "away"}};
    agent_->registry->driver_event(event);
    EXPECT_TRUE(reports("TASK_UNREACHABLE: away"));
    event.annotations = {{"drover.unreachable", ""}};
    agent_->registry->driver_event(event);
    EXPECT_TRUE(reports(""));
}

TEST_F(OutageTest, AForcedStopEndsTheAllocationAndTheRemovalOutlivesIt) {
    run();
    begin_outage();
    stop(true);
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_TRUE(shows("the task may still run: away", "Killed"));
    agent_->registry->apply({}, {});
    ASSERT_TRUE(soon([&] { return agent_->registry->all().empty(); }));
    boot();
    EXPECT_EQ(problems(), "TASK_NOT_REMOVED: away");
    end_outage();
    EXPECT_TRUE(all_removed());
    EXPECT_TRUE(reports(""));
    EXPECT_FALSE(has_stored_leftovers());
}

TEST_F(OutageTest, APurgedTaskIsReportedUntilAnOperatorDeletesItsRecord) {
    run();
    begin_outage();
    agent_->registry->apply({}, {});
    ASSERT_TRUE(soon([&] { return agent_->registry->all().empty(); }));
    EXPECT_EQ(problems(), "TASK_NOT_REMOVED: away");
    ASSERT_TRUE(remove_tree(dir_ + "/leftover-tasks"));
    EXPECT_TRUE(reports(""));
}

TEST_F(OutageTest, ANomadDriversErrorForAnUnknownTaskDelaysNothing) {
    driver_->abilities.self_contained = false;
    driver_->destroys_only_held = true;
    driver_->on_start = FakeDriver::OnStart::Fail;
    boot();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_EQ(problems(), "");
}

TEST_F(OutageTest, ARelaunchedNomadDriverGetsTheHandleBeforeTheDestroy) {
    driver_->abilities.self_contained = false;
    driver_->destroys_only_held = true;
    run();
    begin_outage();
    stop();
    ASSERT_TRUE(shows("Not cleaned up yet: away"));
    driver_->die();
    end_outage();
    driver_->come_back();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_TRUE(all_removed());
}

TEST_F(OutageTest, AfterALossOfStateTheStartWaitsForTheListAndTakesTheTaskOver) {
    const auto task_id = add_orphan(alloc_.id());
    (*alloc_.mutable_task_states())["server"].set_state("running");
    driver_->list_error = sdk::recoverable_error("away");
    boot();
    give();
    ASSERT_TRUE(reports("TASK_UNREACHABLE: away"));
    change_driver([&] { driver_->list_error.reset(); });
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const std::lock_guard lock(driver_->mutex);
    EXPECT_TRUE(driver_->started.empty());
    EXPECT_EQ(driver_->recovered, std::vector<std::string>{task_id});
}

TEST_F(OutageTest, AFailingListDoesNotDelayANewTask) {
    driver_->list_error = Error(Code::Internal, "broken");
    run();
}

TEST_F(OutageTest, ASurplusCopyIsDestroyedWhenThePluginReconnects) {
    run();
    const auto surplus = add_orphan(alloc_.id());
    add_orphan(alloc_.id(), "prefetch-1");
    driver_->die();
    driver_->come_back();
    ASSERT_TRUE(is_removed(surplus));
    const std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->destroyed, std::vector<std::string>{surplus});
}

TEST_F(OutageTest, AnOrphanIsDestroyedOnlyAfterTheServersHaveAnswered) {
    const auto task_id = add_orphan(alloc_.id());
    boot();
    expect_spared(task_id);
    begin_outage();
    alloc_.set_client_status("lost");
    stop();
    EXPECT_TRUE(reports("TASK_ORPHANED: away"));
    end_outage();
    EXPECT_TRUE(is_removed(task_id));
}

TEST_F(OutageTest, AnOrphanOutlastsAMigrationHoldAndAPendingRestore) {
    const auto task_id = add_orphan(alloc_.id());
    ASSERT_TRUE(write_file(join_path(dir_, model::kMigrationHoldFile), ""));
    boot();
    agent_->registry->apply({}, {});
    expect_spared(task_id);
    agent_->registry->keep_all();
    agent_->registry->end_hold();
    expect_spared(task_id);
    model::NodeInventory inventory;
    ASSERT_TRUE(agent_->registry->describe(AllocRegistry::Scope::All, inventory));
    ASSERT_EQ(inventory.allocs_size(), 1);
    EXPECT_EQ(inventory.allocs(0).alloc().id(), alloc_.id());
    agent_->registry->apply({}, {});
    EXPECT_TRUE(is_removed(task_id));
}

TEST_F(OutageTest, AnotherClustersServersCannotConfirmAnOrphan) {
    const auto task_id = add_orphan(alloc_.id());
    boot();
    reaper().cluster_changed();
    agent_->registry->apply({}, {});
    expect_spared(task_id);
    boot();
    agent_->registry->apply({}, {});
    expect_spared(task_id);
    ASSERT_TRUE(remove_tree(dir_ + "/leftover-tasks"));
    EXPECT_TRUE(is_removed(task_id));
}

}  // namespace
}  // namespace drover::agent
