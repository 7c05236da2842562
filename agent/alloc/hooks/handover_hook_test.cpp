// SPDX-License-Identifier: Apache-2.0
// Tests disk handover within one node. tests/e2e/handover_test.py covers handover between nodes.
#include "agent/alloc/hooks/disk_transfer.h"
#include "agent/testing/test_agent.h"
#include "tests/support/ports.h"

namespace drover::agent {
namespace {

class HandoverHookTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        alloc_.mutable_job()->mutable_task_groups(0)->mutable_ephemeral_disk()->set_sticky(true);
        boot();
    }
    // Adds a previous allocation that exists only as a directory on disk.
    std::string add_predecessor() {
        const auto id = new_uuid();
        if (alloc_.previous_allocation().empty()) alloc_.set_previous_allocation(id);
        alloc_.mutable_handover()->add_predecessors()->set_alloc_id(id);
        EXPECT_TRUE(make_dirs(path(id, "alloc/data")));
        return id;
    }
    std::string path(const std::string& id, const std::string& below) const {
        return fmt::format("{}/alloc/{}/{}", dir_, id, below);
    }
    void store(const std::string& id, const std::string& part, const std::string& text) const {
        ASSERT_TRUE(make_dirs(path(id, part)));
        ASSERT_TRUE(write_file(path(id, part + "/file"), text));
    }
    std::string content(const std::string& part) const {
        return read_file(path(alloc_.id(), part + "/file")).value_or("missing");
    }
};

TEST_F(HandoverHookTest, TheNewestPredecessorWithDataHasTheDisk) {
    add_predecessor();
    const auto holder = add_predecessor();
    store(holder, "alloc/data", "newer");
    store(add_predecessor(), "alloc/data", "older");
    give();
    ASSERT_TRUE(shows("Migrated the disk of allocation " + short_id(holder)));
    EXPECT_EQ(content("alloc/data"), "newer");
}

TEST_F(HandoverHookTest, AnInterruptedMoveIsCompleted) {
    add_predecessor();
    const auto holder = add_predecessor();
    ASSERT_TRUE(remove_tree(path(holder, "alloc/data")));
    store(alloc_.id(), "alloc/data", "moved");
    store(holder, "server/local", "left");
    give();
    ASSERT_TRUE(shows("Migrated"));
    EXPECT_EQ(content("alloc/data") + " " + content("server/local"), "moved left");
}

TEST_F(HandoverHookTest, WorksWithServersThatSendNoHandover) {
    store(add_predecessor(), "alloc/data", "kept");
    alloc_.clear_handover();
    give();
    ASSERT_TRUE(shows("Migrated"));
    EXPECT_EQ(content("alloc/data"), "kept");
}

TEST_F(HandoverHookTest, AnEventSaysWhyTheDiskIsMissing) {
    const auto id = add_predecessor();
    alloc_.mutable_handover()->mutable_predecessors(0)->set_disk_error("its node is down");
    give();
    EXPECT_TRUE(shows("Starting without the disk of allocation " + short_id(id) + ": its node is down"));
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "running"));
}

TEST_F(HandoverHookTest, AClosedPortIsNamedEvenIfAnOlderDiskIsFound) {
    const auto remote = add_predecessor();
    const auto address = fmt::format("127.0.0.1:{}", free_port());
    alloc_.mutable_handover()->mutable_predecessors(0)->mutable_disk()->set_http_address(address);
    ASSERT_TRUE(make_dirs(path(alloc_.id(), "alloc/tmp")) && make_dirs(path(alloc_.id(), "alloc/data")));
    const http::Client peers;
    const auto transfer = [&] {
        return DiskTransfer(peers, dir_ + "/alloc", alloc_.id(), disk_parts({}), kSecond)
            .run(alloc_.handover());
    };
    const auto closed = fmt::format(
        "Starting without the disk of allocation {}: cannot connect to {}: connection refused. Disk "
        "migration "
        "needs that node's HTTP port to be open to this node",
        short_id(remote), address);
    EXPECT_EQ(transfer(), closed);
    const auto older = add_predecessor();
    store(older, "alloc/data", "older");
    EXPECT_EQ(transfer(),
              fmt::format("{}. Migrated the disk of allocation {} instead", closed, short_id(older)));
}

TEST_F(HandoverHookTest, AReplacementStoppedBeforeItBeganEndsWhileTheOriginalRuns) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    store(alloc_.id(), "alloc/data", "in use");
    auto twin = alloc_;
    twin.set_id(new_uuid());
    twin.set_previous_allocation(alloc_.id());
    agent_->registry->apply({{alloc_.id(), 10}, {twin.id(), 10}}, {twin});
    ASSERT_TRUE(agent_->wait_status(twin.id(), "pending"));
    twin.set_desired_status("stop");
    twin.set_alloc_modify_index(11);
    agent_->registry->apply({{alloc_.id(), 10}, {twin.id(), 11}}, {twin});
    ASSERT_TRUE(agent_->wait_status(twin.id(), "complete"));
    EXPECT_EQ(agent_->last(alloc_.id()).client_status(), "running");
    EXPECT_EQ(content("alloc/data"), "in use");
    EXPECT_EQ(driver_->started.size(), 1u);
}

}  // namespace
}  // namespace drover::agent
