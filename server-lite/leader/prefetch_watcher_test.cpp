// SPDX-License-Identifier: Apache-2.0
// Tests the deadlines and retries of prefetches, in simulated time.
#include "server-lite/leader/prefetch_watcher.h"

#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

class PrefetchWatcherTest : public CoreTest {
 protected:
    // Runs one allocation and updates its image. The node never reports a result.
    void begin_update(int64_t max_parallel) {
        start(testing::options("", [](agentconfig::AgentConfig& config) {
            config.mutable_server()->set_failover_heartbeat_ttl(kHour);
        }));
        (*node_.mutable_attributes())["driver.mock.prefetch"] = "image";
        auto& group = *job_.mutable_task_groups(0);
        group.mutable_update()->set_max_parallel(max_parallel);
        put(register_job_command());
        put(register_node_command());
        auto running = placement();
        running.mutable_plan()->mutable_placements(0)->set_client_status("running");
        put(std::move(running));
        (*group.mutable_tasks(0)->mutable_config()->mutable_fields())["image"].set_string_value("web:2");
        put(register_job_command());
        evaluate();
        ASSERT_TRUE(within(kSecond, [&] { return request() != nullptr; }));
    }
    static bool within(int64_t limit, const std::function<bool()>& condition) {
        return testing::active_simulation->run_until(condition, limit);
    }
    RowPtr<Prefetches> request() const { return core_->store.snapshot()->prefetches.get(alloc_id_); }
    DeploymentPtr deployment() const { return core_->store.snapshot()->latest_deployment("default", "web"); }
};

TEST_F(PrefetchWatcherTest, TheNextLeaderFailsTheDeploymentAtTheHealthyDeadline) {
    ASSERT_NO_FATAL_FAILURE(begin_update(1));
    log_->lose();
    log_->regain();
    const auto failed = [&] { return deployment()->status() == model::kDeploymentFailed; };
    EXPECT_FALSE(within(4 * kMinute, failed));
    ASSERT_TRUE(within(2 * kMinute, failed));
    EXPECT_EQ(deployment()->status_description(),
              "Failed to pull an image on node n1: not finished within 5m0s");
    EXPECT_TRUE(within(2 * kMinute, [&] { return request() == nullptr; }));
    EXPECT_FALSE(within(kMinute, [&] { return request() != nullptr || alloc()->brief.terminal(); }));
}

TEST_F(PrefetchWatcherTest, RetriesWithoutADeployment) {
    ASSERT_NO_FATAL_FAILURE(begin_update(0));
    const auto first = request()->replacement().id();
    ASSERT_TRUE(within(16 * kMinute, [&] { return request()->status() == model::Prefetch::FAILED; }));
    EXPECT_TRUE(within(2 * kMinute, [&] { return request() && request()->replacement().id() != first; }));
    EXPECT_FALSE(alloc()->brief.terminal());
}

TEST_F(PrefetchWatcherTest, LeavesANodeThatBecomesIneligible) {
    ASSERT_NO_FATAL_FAILURE(begin_update(1));
    cmd::Command command;
    command.mutable_node_eligibility()->set_node_id(node_.id());
    command.mutable_node_eligibility()->set_eligibility("ineligible");
    node_.set_id(runtime_.new_uuid());
    put(register_node_command());
    put(std::move(command));
    EXPECT_TRUE(
        within(5 * kSecond, [&] { return request() && request()->replacement().node_id() == node_.id(); }));
    EXPECT_FALSE(alloc()->brief.terminal());
}

}  // namespace
}  // namespace drover::server
