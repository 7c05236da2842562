// SPDX-License-Identifier: Apache-2.0
// A plugin that came back and does not take a task over: it says no, or dies of it. The task is lost
// honestly and started anew by its policy; it is not shown as running for ever. Method: as in
// alloc_registry_test.cpp.
#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

class RecoverTest : public RunningAgentTest {
 protected:
    // The plugin dies, and its next instance answers RecoverTask like this.
    void lose_plugin(std::optional<Error> recover_error, int deaths = 0) {
        driver_->die();
        {
            std::lock_guard lock(driver_->mutex);
            driver_->recover_error = std::move(recover_error);
            driver_->deaths_at_recover = deaths;
        }
        driver_->come_back();
    }
    // Ended by force and started again, with the reason among its events.
    void expect_started_anew(const std::string& reason) {
        ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
        {
            std::lock_guard lock(driver_->mutex);
            EXPECT_EQ(driver_->destroyed, std::vector<std::string>{driver_->started[0]});
        }
        EXPECT_TRUE(shows(reason, "Failed Restoring Task")) << reason;
    }
};

// A driver that keeps nothing itself gets all that it had at the start.
TEST_F(RecoverTest, TheConfigHasItsVolumesAgain) {
    auto& group = *alloc_.mutable_job()->mutable_task_groups(0);
    auto& volume = (*group.mutable_volumes())["files"];
    volume.set_type("host");
    volume.set_source("data");
    auto& mount = *group.mutable_tasks(0)->add_volume_mounts();
    mount.set_volume("files");
    mount.set_destination("/files");
    alloc_.set_id(new_uuid());
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    lose_plugin(std::nullopt);
    // The allocation that this one replaced may still be ending, and is taken over then, too.
    std::vector<sdk::Mount> mounts;
    ASSERT_TRUE(driver_->wait_until([&] {
        for (const sdk::TaskHandle& handle : driver_->handles) {
            if (handle.config.alloc_id != alloc_.id()) continue;
            mounts = handle.config.mounts;
            return true;
        }
        return false;
    }));
    ASSERT_EQ(mounts.size(), 1u);
    EXPECT_EQ(mounts[0].host_path, "/srv/data");
    EXPECT_EQ(mounts[0].task_path, "/files");
}

TEST_F(RecoverTest, ARefusalLosesTheTask) {
    lose_plugin(Error(Code::Unknown, "my notes are gone"));
    expect_started_anew("my notes are gone");
}

TEST_F(RecoverTest, SilenceDoesNotLoseTheTask) {
    lose_plugin(Error(Code::Aborted, "plugin did not answer during RecoverTask"));
    ASSERT_TRUE(shows("Cannot tell yet whether the task exists: plugin did not answer"));
    {
        std::lock_guard lock(driver_->mutex);
        driver_->recover_error.reset();
    }
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->recovered.size() == 1; }));
    std::lock_guard lock(driver_->mutex);
    EXPECT_TRUE(driver_->destroyed.empty());
}

TEST_F(RecoverTest, PluginsThatDieOfItLoseTheTask) {
    lose_plugin(std::nullopt, 5);
    expect_started_anew("its plugin died at RecoverTask 5 times in a row");
}

TEST_F(RecoverTest, PluginsThatDieForOtherReasonsDoNot) {
    for (size_t round = 1; round <= 2; ++round) {
        lose_plugin(std::nullopt, 4);
        ASSERT_TRUE(driver_->wait_until([&] { return driver_->recovered.size() == round; }));
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    }
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started.size(), 1u);
    EXPECT_TRUE(driver_->destroyed.empty());
}

// After a reboot the servers are asked first whether a task is still wanted, unless it may be the way to them. The
// allocation's directory was on a disk that forgets.
TEST_F(RecoverTest, SystemJobsStartAfterARebootWithoutTheServers) {
    alloc_ = make_alloc("system");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    driver_->forget();
    agent_.reset();
    const size_t before = driver_->started.size();
    ASSERT_TRUE(unmount_below(dir_));
    ASSERT_TRUE(remove_tree(dir_ + "/alloc/" + alloc_.id()));
    boot(nullptr, nullptr, "b2");
    EXPECT_TRUE(driver_->wait_until([&] { return driver_->started.size() == before + 1; }));
}

// Reports every task as ended by the SIGTERM that init sends to all processes.
class TerminatedTasksDriver final : public FakeDriver {
 public:
    void inspect_task(const std::string& /*task_id*/, Done<sdk::TaskStatus> done) override {
        sdk::TaskStatus status;
        status.state = sdk::TaskState::Exited;
        status.attributes["shim_terminated"] = "true";
        done(status);
    }
};

using RecoverAfterSigterm = AgentTest;

TEST_F(RecoverAfterSigterm, AServicesPrestartTaskIsInterrupted) {
    driver_ = std::make_shared<TerminatedTasksDriver>();
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->mutable_lifecycle()->set_hook("prestart");
    add_task(alloc_, "main");
    boot();
    give();
    ASSERT_TRUE(shows("", "Started"));
    agent_.reset();
    driver_->exit(driver_->started.at(0), 0);
    boot();
    give();
    EXPECT_TRUE(shows("", "Interrupted"));
}

}  // namespace
}  // namespace drover::agent
