// SPDX-License-Identifier: Apache-2.0
// Runs graphs of dependent jobs while leaders are killed, servers restart from snapshots, and jobs are purged
// as soon as they end. What runs, and when, is observed on the node.
#include "base/log.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

class JobDependencies : public ::testing::Test {
 protected:
    using Conditions = std::map<std::string, std::string>;  // by job

    JobDependencies() {
        log::set_level(log::Level::Off);
        auto options = testing::options(dir_.path);
        options.snapshot_threshold = 10;
        servers_ = Servers::start(world_, std::move(options), 3).value();
        environment_.emplace(
            Environment{.runtime = world_,
                        .timers = *timers_,
                        .cluster = *servers_,
                        .batch_time = kMinute,
                        .started = [this](const std::string& name) { on_start(job_of(name)); }});
        auto node = simulated_node(world_, "n", 4, 1000, 4096);
        add_simulated_driver(node, "mock");
        machine_.emplace(*environment_, std::move(node)).power_on();
        world_.run_for(kMinute);
    }

    static std::string job_of(const std::string& alloc_name) {
        return alloc_name.substr(0, alloc_name.find('.'));
    }
    static model::Job job_after(const std::string& id, const Conditions& conditions) {
        auto job = testing::batch_job(id, 1);
        job.mutable_task_groups(0)->mutable_reschedule_policy()->set_attempts(0);
        for (const auto& [other, after] : conditions) {
            auto& dependency = *job.add_dependencies();
            dependency.set_job_id(other);
            dependency.set_after(after);
        }
        return job;
    }

    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        const auto response = servers_->call_sync<cluster::JobRegisterResponse>("Job.Register", request);
        ASSERT_TRUE(response) << response.error().message();
    }
    void stop(const std::string& id, bool purge) {
        cluster::JobDeregisterRequest request;
        request.set_job_id(id);
        request.set_purge(purge);
        EXPECT_TRUE(servers_->call_sync<cluster::JobDeregisterResponse>("Job.Deregister", request));
    }
    void restart_leader() {
        for (size_t i = 0; i < servers_->size(); ++i) {
            if (!servers_->leads(i)) continue;
            servers_->kill(i);
            world_.run_for(15 * kSecond);
            EXPECT_TRUE(servers_->revive(i));
            break;
        }
        world_.run_for(15 * kSecond);
    }

    void on_start(const std::string& job) {
        starts_[job].push_back(world_.mono_now());
        if (failures_[job]-- <= 0) return;
        world_.after(kFailsAfter, [this, job] {
            for (const auto& [id, task] : machine_->tasks())
                if (job_of(task->name) == job && task->finished_at == 0) return machine_->fail(task->id);
        });
    }
    // Expects that `job` ran once, and only after the last allocation of `other`, if that ran at all.
    void expect_ran_after(const std::string& job, const std::string& other) {
        ASSERT_EQ(starts_[job].size(), 1u) << job;
        if (starts_[other].empty()) return;
        EXPECT_GT(starts_[job].front(), starts_[other].back() + kFailsAfter) << job << " after " << other;
    }

    static constexpr int64_t kFailsAfter = 59 * kSecond;
    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> environment_;
    std::optional<Machine> machine_;
    std::map<std::string, std::vector<int64_t>> starts_;
    std::map<std::string, int> failures_;  // how many more of a job's allocations fail
};

TEST_F(JobDependencies, ARandomGraphRunsInOrderThroughLeaderChangesAndPurges) {
    constexpr size_t kJobs = 40, kRoots = 4;
    constexpr std::array kAfter = {"success", "failure", "any", "any"};
    std::mt19937_64 random(1);
    std::map<std::string, Conditions> graph;
    std::set<std::string> runs, succeeds;
    for (size_t i = 0; i < kJobs; ++i) {
        const auto id = std::to_string(i);
        while (i >= kRoots && graph[id].size() < 2)
            graph[id][std::to_string(random() % i)] = kAfter[random() % kAfter.size()];
        const auto holds = [&](const auto& on) {
            return on.second == "any" || (on.second == "success") == succeeds.contains(on.first);
        };
        failures_[id] = random() % 3 == 0;
        if (std::ranges::all_of(graph[id], holds)) runs.insert(id);
        if (runs.contains(id) && failures_[id] == 0) succeeds.insert(id);
        submit(job_after(id, graph[id]));
    }
    ASSERT_GT(runs.size(), kJobs / 4);
    ASSERT_LT(runs.size(), kJobs * 3 / 4);
    for (int round = 0; !servers_->state()->jobs.empty(); ++round) {
        ASSERT_LT(round, 50) << "some jobs never end";
        restart_leader();
        ASSERT_TRUE(servers_->state());
        for (const auto& job : servers_->state()->jobs.in(Jobs::ByStatus, "dead")) stop(job->id(), true);
    }
    for (const auto& [id, conditions] : graph) EXPECT_EQ(starts_[id].size(), runs.count(id)) << id;
    for (const auto& id : runs)
        for (const auto& [other, after] : graph[id]) expect_ran_after(id, other);
    EXPECT_TRUE(servers_->state()->dependents.empty());
}

TEST_F(JobDependencies, WaitForReschedulesGangRecoveryAndWholeArrays) {
    for (const auto* kind : {"plain", "gang", "array"}) {
        const std::string id = kind;
        auto job = testing::batch_job(id, 2);
        if (id == "gang") job.mutable_task_groups(0)->set_gang("ring");
        if (id == "array") job.mutable_task_groups(0)->set_max_concurrent(1);
        failures_[id] = 1;
        submit(job);
        submit(job_after("next-" + id, {{id, "success"}}));
        world_.run_for(5 * kMinute);
        EXPECT_GE(starts_[id].size(), 3u) << id;
        expect_ran_after("next-" + id, id);
    }
}

TEST_F(JobDependencies, AnUpdateKeepsWhatIsMetAndARerunWaitsAgain) {
    const auto rerun = [&](model::Job job, const std::string& run) {
        (*job.mutable_meta())["run"] = run;
        submit(job);
    };
    const auto a = job_after("a", {}), b = job_after("b", {{"a", "success"}}),
               c = job_after("c", {{"a", "success"}, {"b", "success"}});
    for (const auto& job : {a, b, c}) submit(job);
    world_.run_for(90 * kSecond);
    failures_["a"] = 1;
    rerun(a, "2");
    rerun(c, "2");
    world_.run_for(3 * kMinute);
    expect_ran_after("c", "b");

    starts_.clear();
    rerun(a, "3");
    rerun(b, "3");
    world_.run_for(3 * kMinute);
    expect_ran_after("b", "a");
}

TEST_F(JobDependencies, AStoppedJobIsNotReleasedButRemembers) {
    submit(job_after("a", {}));
    submit(job_after("b", {{"a", "success"}}));
    stop("b", false);
    world_.run_for(2 * kMinute);
    EXPECT_TRUE(starts_["b"].empty());
    stop("a", true);
    submit(job_after("b", {{"a", "success"}}));
    world_.run_for(10 * kSecond);
    expect_ran_after("b", "a");
}

}  // namespace
}  // namespace drover::server::sim
