// SPDX-License-Identifier: Apache-2.0
// Tests chains of replacement allocations on a hand-built state.
#include "server-lite/scheduler/reconcile/handover.h"

#include <gtest/gtest.h>

#include <deque>

namespace drover::server {
namespace {

class HandoverTest : public testing::Test {
 protected:
    void SetUp() override {
        job_->set_id("db");
        job_->set_type("service");
        job_->add_task_groups()->mutable_ephemeral_disk()->set_migrate(true);
        state_.jobs.put(job_);
        set_node("n1", "ready");
        set_node("n2", "ready");
    }
    void set_node(const std::string& id, const std::string& status) {
        auto node = std::make_shared<model::Node>();
        node->set_id(id);
        node->set_secret_id("secret-" + id);
        node->set_http_addr(id);
        node->set_status(status);
        state_.nodes.put(std::move(node));
    }
    // Appends a replacement to the chain.
    model::Allocation& add(const std::string& node, const std::string& desired, const std::string& status) {
        model::Allocation alloc;
        alloc.set_id(std::to_string(chain_.size()));
        alloc.set_job_id("db");
        alloc.set_node_id(node);
        alloc.set_desired_status(desired);
        alloc.set_client_status(status);
        if (!chain_.empty()) {
            alloc.set_previous_allocation(chain_.back().id());
            chain_.back().set_next_allocation(alloc.id());
        }
        return chain_.emplace_back(std::move(alloc));
    }
    static model::Allocation& started(model::Allocation& alloc) {
        (*alloc.mutable_task_states())["t"].set_started_at(1);
        return alloc;
    }
    const AllocRecord& stored(const model::Allocation& alloc) {
        for (const auto& each : chain_)
            state_.allocs.put(std::make_shared<AllocRecord>(packed_alloc(each), job_, false));
        return *state_.alloc(alloc.id());
    }
    model::Handover handover(const model::Allocation& alloc) { return handover_of(state_, stored(alloc), 0); }

    const std::shared_ptr<model::Job> job_ = std::make_shared<model::Job>();
    State state_;
    std::deque<model::Allocation> chain_;
};

TEST_F(HandoverTest, ChainsEndAtTheFirstPredecessorThatStarted) {
    started(add("n1", "stop", "complete"));
    started(add("n1", "stop", "running"));
    add("n2", "stop", "complete");
    const auto found = handover(add("n2", "run", "pending")).predecessors();
    ASSERT_EQ(found.size(), 2);
    EXPECT_EQ(found[0].ShortDebugString(), "alloc_id: \"2\"");
    EXPECT_TRUE(found[1].stopping());
    EXPECT_EQ(found[1].disk().http_address(), "n1");
}

TEST_F(HandoverTest, NothingWaitsForAnUnreachableNode) {
    started(add("n1", "stop", "running"));
    const auto& replacement = add("n2", "run", "pending");
    for (const char* status : {"down", "disconnected"}) {
        set_node("n1", status);
        const auto previous = handover(replacement).predecessors(0);
        EXPECT_FALSE(previous.stopping());
        EXPECT_EQ(previous.disk_error(), "its node is down or disconnected");
    }
}

TEST_F(HandoverTest, ADisconnectReplacementLeavesTheOriginalAlone) {
    started(add("n1", "run", "unknown"));
    const auto previous = handover(add("n2", "run", "pending")).predecessors(0);
    EXPECT_FALSE(previous.stopping());
    EXPECT_FALSE(previous.has_disk());
}

TEST_F(HandoverTest, ADiskIsKeptUntilAReplacementStarts) {
    const auto& failed = started(add("n1", "run", "failed"));
    EXPECT_TRUE(handover(failed).keep_disk());
    EXPECT_FALSE(handover(failed).disk_in_transit());
    add("n1", "stop", "complete");
    auto& replacement = add("n2", "run", "pending");
    EXPECT_TRUE(handover(failed).keep_disk());
    EXPECT_TRUE(handover(failed).disk_in_transit());
    EXPECT_TRUE(needed_for_handover(state_, stored(failed)));
    started(replacement);
    EXPECT_EQ(handover(failed).ShortDebugString(), "");
    EXPECT_FALSE(needed_for_handover(state_, stored(failed)));
}

TEST_F(HandoverTest, AStoppedJobKeepsNoDisk) {
    job_->set_stop(true);
    EXPECT_FALSE(handover(started(add("n1", "run", "failed"))).keep_disk());
}

}  // namespace
}  // namespace drover::server
