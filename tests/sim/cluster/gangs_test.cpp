// SPDX-License-Identifier: Apache-2.0
// Tests gang recovery and arrays on three simulated servers and two racks of two nodes, across leader
// changes.
#include "model/gangs.h"

#include <deque>

#include "base/log.h"
#include "model/job_compare.h"
#include "model/status.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"
#include "tests/sim/cluster/checks.h"

namespace drover::server::sim {
namespace {

class GangCluster : public ::testing::Test {
 protected:
    GangCluster() {
        log::set_level(log::Level::Off);
        for (int i = 0; i < 4; ++i) {
            auto node = simulated_node(world_, fmt::format("n{}", i), 4, 1000, 4096);
            (*node.mutable_meta())["rack"] = std::to_string(i / 2);
            add_simulated_driver(node, "mock");
            machines_.emplace_back(site_, std::move(node)).power_on();
        }
        pass(kMinute);
    }
    void TearDown() override { EXPECT_EQ(checks_.findings(), std::vector<std::string>()); }

    // Each allocation needs a node to itself.
    static model::Job large_job(const std::string& id, int64_t count) {
        auto job = testing::batch_job(id, count);
        auto& group = *job.mutable_task_groups(0);
        group.mutable_tasks(0)->mutable_resources()->set_memory_mb(3000);
        group.mutable_reschedule_policy()->set_attempts(100);
        group.mutable_reschedule_policy()->set_delay(40 * kSecond);
        return job;
    }
    static model::Job gang_job(const std::string& id, int64_t count) {
        auto job = large_job(id, count);
        job.mutable_task_groups(0)->set_gang("ring");
        return job;
    }
    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        const auto response = servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request);
        ASSERT_TRUE(response) << response.error().message();
        pass(10 * kSecond);
    }
    void pass(int64_t time) {
        for (; time > 0; time -= kSecond) {
            world_.run_for(kSecond);
            if (const auto state = servers_->state()) checks_.check(*state, world_.unix_now());
        }
    }
    void change_leader() {
        for (size_t i = 0; i < 3; ++i) {
            if (!servers_->leads(i)) continue;
            servers_->kill(i);
            pass(15 * kSecond);
            ASSERT_TRUE(servers_->revive(i));
            return;
        }
    }
    static void fail_on(Machine& machine) {
        for (const auto& [id, task] : machine.tasks()) machine.fail(task->id);
    }
    int running(const std::string& job) const {
        int count = 0;
        for (const auto& machine : machines_)
            for (const auto& [id, task] : machine.tasks())
                count += machine.is_on() && task->finished_at == 0 && task->name.starts_with(job + ".");
        return count;
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    const std::unique_ptr<Servers> servers_ =
        Servers::start(world_, testing::options(dir_.path, [](auto&) {}), 3).value();
    std::set<std::string> finished_;
    Environment site_{.runtime = world_,
                      .timers = *timers_,
                      .cluster = *servers_,
                      .finished = [this](const std::string& name) { finished_.insert(name); }};
    std::deque<Machine> machines_;
    Checks checks_;
};

TEST_F(GangCluster, HoldsAFailedMembersCapacityAcrossALeaderChange) {
    submit(gang_job("train", 4));
    auto waiting = large_job("waiting", 1);
    waiting.set_priority(90);  // first in the queue, so that it has a reservation
    submit(waiting);
    fail_on(machines_[1]);
    pass(5 * kSecond);
    change_leader();
    EXPECT_EQ(running("train"), 3);
    pass(35 * kSecond);
    EXPECT_EQ(running("train"), 4);
    EXPECT_EQ(running("waiting"), 0);
}

TEST_F(GangCluster, ASnapshotKeepsHeldCapacity) {
    submit(gang_job("train", 4));
    fail_on(machines_[1]);
    pass(5 * kSecond);
    StateReader reader;
    ASSERT_TRUE(write_state(*servers_->state(),
                            [&](std::string_view bytes) { return reader.add(ParsedRecord(bytes)); }));
    const auto restored = reader.take();
    EXPECT_EQ(restored.usage_of(machines_[1].node().id()).used.memory_mb, 3000);
    EXPECT_EQ(restored.quota_use_of("default").allocs, 4);
}

TEST_F(GangCluster, ReleasesAndRequeuesAcrossALeaderChange) {
    submit(gang_job("train", 4));
    submit(large_job("waiting", 1));
    machines_[2].power_off();
    ASSERT_TRUE(
        world_.run_until([&] { return is_gone(*servers_->state(), machines_[2].node().id()); }, 8 * kMinute));
    pass(5 * kSecond);
    change_leader();
    EXPECT_EQ(running("train"), 3);
    pass(50 * kSecond);
    EXPECT_EQ(running("train"), 0);
    EXPECT_EQ(running("waiting"), 1);
    machines_[2].power_on();
    pass(11 * kMinute);
    EXPECT_EQ(running("train"), 4);
}

TEST_F(GangCluster, GangsAndArraysFinishDespiteRandomFaults) {
    site_.batch_time = 2 * kMinute;
    auto array = large_job("array", 12);
    array.mutable_task_groups(0)->set_max_concurrent(2);
    submit(array);
    submit(gang_job("wide", 3));
    for (int i = 0; i < 4; ++i) {
        auto job = gang_job(fmt::format("rack{}", i), 2);
        job.add_gangs()->set_name("ring");
        job.mutable_gangs(0)->set_required_topology("${meta.rack}");
        submit(job);
    }
    std::mt19937_64 random(1);
    for (int round = 0; round < 40; ++round) {
        auto& machine = machines_[random() % 4];
        if (const auto fault = random() % 8; fault == 0) {
            change_leader();
        } else if (fault <= 2) {
            machine.power_off();
            world_.after(3 * kMinute, [&machine] { machine.power_on(); });
        } else if (machine.is_on()) {
            fail_on(machine);
        }
        pass(static_cast<int64_t>(random() % 60) * kSecond);
    }
    pass(30 * kMinute);
    EXPECT_EQ(finished_.size(), 12u + 3 + 4 * 2);
    for (const auto& machine : machines_)
        EXPECT_EQ(servers_->state()->usage_of(machine.node().id()).allocs, 0);
}

TEST(GangDefaults, AStoredGangWithoutAPolicyIsResubmittedUnchanged) {
    auto stored = testing::batch_job("train", 2);
    stored.mutable_task_groups(0)->set_gang("ring");
    auto job = stored;
    model::set_default_gang_recovery(job, &stored);
    EXPECT_FALSE(model::spec_changed(stored, job));
    model::set_default_gang_recovery(job, nullptr);
    EXPECT_TRUE(model::recovers_together(job, "g"));

    job.mutable_task_groups(0)->set_gang("renamed");
    model::set_default_gang_recovery(job, &stored);
    EXPECT_EQ(job.gangs_size(), 1);
    EXPECT_TRUE(model::recovers_together(job, "g"));
}

}  // namespace
}  // namespace drover::server::sim
