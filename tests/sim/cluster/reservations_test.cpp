// SPDX-License-Identifier: Apache-2.0
// Checks reservations and fair share on three simulated servers, while followers schedule and leaders fail.
#include <list>

#include "base/log.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/queue.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

// Two nodes with four slots each. Every allocation runs for ten minutes.
class QueueUnderFailover : public ::testing::Test {
 protected:
    QueueUnderFailover() {
        log::set_level(log::Level::Off);
        for (const auto* name : {"n1", "n2"}) {
            auto node = simulated_node(world_, name, 4, 1000, 4096);
            add_simulated_driver(node, "mock");
            machines_.emplace_back(site_, std::move(node)).power_on();
        }
        world_.run_for(kMinute);
    }

    void submit(const JobId& id, int64_t count, int64_t slots) {
        cluster::JobRegisterRequest request;
        request.mutable_write()->set_namespace_(id.first);
        auto& job = *request.mutable_job() = testing::job(id.second, "batch", count);
        job.set_namespace_(id.first);
        auto& group = *job.mutable_task_groups(0);
        group.set_max_run_duration(11 * kMinute);
        if (slots > 1) group.set_gang("all");
        group.mutable_tasks(0)->mutable_resources()->set_cpu(100);
        group.mutable_tasks(0)->mutable_resources()->set_memory_mb(1000 * slots);
        ASSERT_TRUE(servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request));
        world_.run_for(10 * kSecond);
    }
    size_t leader() const {
        size_t which = 0;
        while (which < 2 && !servers_->leads(which)) ++which;
        return which;
    }
    // Replaces the leader, and leaves all scheduling to the followers.
    void fail_over() {
        for (size_t i = 0; i < 3; ++i) servers_->set_workers(i, 2);
        const size_t old = leader();
        servers_->kill(old);
        world_.run_for(30 * kSecond);
        ASSERT_TRUE(servers_->revive(old));
        world_.run_for(20 * kSecond);
        servers_->set_workers(leader(), 0);
    }
    model::QueuedJob first_in_queue() {
        cluster::QueueRequest request;
        request.mutable_query()->set_namespace_("*");
        const auto response = servers_->call_sync<cluster::QueueResponse>("Queue.List", request);
        return response && response->queue().jobs_size() > 0 ? response->queue().jobs(0) : model::QueuedJob();
    }
    int64_t placed_at(const JobId& id) const {
        const auto allocs = servers_->state()->job_allocs(id.first, id.second);
        return allocs.empty() ? INT64_MAX : allocs[0]->brief.create_time;
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    const std::unique_ptr<Servers> servers_ = Servers::start(world_, testing::options(dir_.path), 3).value();
    const Environment site_{.runtime = world_, .timers = *timers_, .cluster = *servers_};
    std::list<Machine> machines_;
};

TEST_F(QueueUnderFailover, AGangStartsByItsExpectedStart) {
    const auto small = [](int number) { return JobId("default", fmt::format("small-{}", number)); };
    for (int i = 0; i < 5; ++i) submit(small(i), 1, 1);
    submit({"default", "gang"}, 2, 4);
    const int64_t promised = first_in_queue().expected_start();
    ASSERT_EQ(promised, placed_at(small(4)) + 11 * kMinute);
    for (int i = 5; i < 12; ++i) {
        if (i % 3 == 0) fail_over();
        world_.run_for(30 * kSecond);
        submit(small(i), 1, 1);
        EXPECT_EQ(first_in_queue().expected_start(), promised);
        EXPECT_EQ(first_in_queue().reserved_nodes(), 2);
    }
    world_.run_for(15 * kMinute);
    EXPECT_LE(placed_at({"default", "gang"}), promised);
    for (int i = 5; i < 12; ++i) EXPECT_NE(placed_at(small(i)), INT64_MAX) << i;
}

TEST_F(QueueUnderFailover, ANewcomerPrecedesAnotherNamespacesBacklog) {
    cluster::PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("newcomer");
    ASSERT_TRUE(servers_->call_sync<cluster::WriteMeta>("Namespaces.Put", ns));
    submit({"default", "backlog"}, 80, 1);
    submit({"newcomer", "one"}, 1, 1);
    fail_over();
    EXPECT_EQ(first_in_queue().job_id(), "one");
    world_.run_for(10 * kMinute);
    EXPECT_NE(placed_at({"newcomer", "one"}), INT64_MAX);
    EXPECT_EQ(servers_->state()->job_allocs("default", "backlog").size(), 15u);
}

TEST(QueueOrder, ANewClusterTakesItFromTheAgentConfiguration) {
    const testing::TempDir dir;
    SimulatedRuntime world{1};
    const auto fifo = [](auto& config) {
        config.mutable_server()->mutable_default_scheduler_config()->set_batch_queue_order("fifo");
    };
    const auto servers = Servers::start(world, testing::options(dir.path, fifo), 3).value();
    world.run_for(kMinute);
    EXPECT_EQ(servers->state()->config().batch_queue_order(), "fifo");
}

}  // namespace
}  // namespace drover::server::sim
