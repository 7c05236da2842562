// SPDX-License-Identifier: Apache-2.0
// The agent's state file is damaged, and its tasks run on: they are found by what their driver keeps, and adopted.
// Method: as in alloc_registry_test.cpp.
#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

class LostStateTest : public RunningAgentTest {
 protected:
    void SetUp() override {
        RunningAgentTest::SetUp();
        {
            std::lock_guard lock(driver_->mutex);
            instance_ = driver_->started.at(0);
        }
        agent_.reset();
        ASSERT_TRUE(write_file(dir_ + "/state.db", std::string(8192, 'x')));
        const std::string name = alloc_.id() + "%2Fserver%2F" + instance_.substr(instance_.size() - 8);
        ASSERT_TRUE(make_dirs(dir_ + "/tasks/" + (hidden() ? ".docker/tasks/" : "") + name));
        boot();
        EXPECT_TRUE(agent_->registry->all().empty());
    }
    void give_stopped(const std::string& client_status) {
        alloc_.set_desired_status("stop");
        alloc_.set_client_status(client_status);
        give();
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
        std::lock_guard lock(driver_->mutex);
        EXPECT_EQ(driver_->stopped, std::vector<std::string>{instance_});
        EXPECT_TRUE(driver_->tasks.empty());
    }
    virtual bool hidden() const { return false; }  // the driver keeps a folder of its own for them
    std::string instance_;
};

class LostStateOfDockerTest : public LostStateTest {
    bool hidden() const override { return true; }
};

TEST_F(LostStateOfDockerTest, WhatRunsIsAdopted) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started, std::vector<std::string>{instance_});
}

TEST_F(LostStateTest, WhatRunsIsAdoptedInsteadOfStartedAgain) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started, std::vector<std::string>{instance_});
    EXPECT_EQ(driver_->recovered, std::vector<std::string>{instance_});
}

// Killed when it had stored the allocation, and nothing of its tasks.
TEST_F(LostStateTest, WhatRunsIsAdoptedWhenTheNextAgentWasKilledOverIt) {
    agent_.reset();
    {
        auto store = Store::open(dir_ + "/state.db", Durability::Process);
        ASSERT_TRUE(store) << store.error().message();
        (*store)->put_alloc({}, alloc_);
        ASSERT_TRUE((*store)->flush(10 * kSecond));
    }
    boot();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started, std::vector<std::string>{instance_});
}

TEST_F(LostStateTest, WhatWasStoppedMeanwhileIsEnded) {
    give_stopped("running");
}

// The node was away for so long that the servers have replaced it.
TEST_F(LostStateTest, WhatWasTakenForLostIsEnded) {
    give_stopped("lost");
}

TEST_F(LostStateTest, WhatHadEndedDoesNotRunAgain) {
    add_task(alloc_, "migrate").mutable_lifecycle()->set_hook("prestart");
    auto& states = *alloc_.mutable_task_states();
    states["server"].set_state("running");
    states["migrate"].set_state("dead");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(agent_->last(alloc_.id()).task_states().at("migrate").state(), "dead");
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started, std::vector<std::string>{instance_});
}

}  // namespace
}  // namespace drover::agent
