// SPDX-License-Identifier: Apache-2.0
// A client follows servers that have restored a snapshot.
#include "agent/testing/test_agent.h"
#include "proto/model/inventory.pb.h"

namespace drover::agent {
namespace {

using RestoredServersTest = RunningAgentTest;

TEST_F(RestoredServersTest, FollowsAnAllocationWithALowerIndex) {
    alloc_.set_alloc_modify_index(3);
    alloc_.set_desired_status("stop");
    EXPECT_TRUE(agent_->registry->wanted({{alloc_.id(), 3}}).empty());
    agent_->registry->keep_all();
    EXPECT_EQ(agent_->registry->wanted({{alloc_.id(), 3}}).size(), 1u);
    give();
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
}

TEST_F(RestoredServersTest, StopsAndKeepsAnUnknownAllocationAcrossARestart) {
    agent_->registry->keep_all();
    boot();
    agent_->registry->apply({}, {});
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    model::NodeInventory kept;
    ASSERT_TRUE(agent_->registry->describe(AllocRegistry::Scope::Kept, kept));
    ASSERT_EQ(kept.allocs_size(), 1);
    EXPECT_EQ(kept.allocs(0).alloc().desired_status(), "stop");
    EXPECT_FALSE(kept.allocs(0).alloc().has_job());
}

}  // namespace
}  // namespace drover::agent
