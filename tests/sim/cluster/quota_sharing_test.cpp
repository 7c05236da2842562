// SPDX-License-Identifier: Apache-2.0
// Two teams with guaranteed quotas compete for GPUs while leaders fail. Guarantees must be met without
// repeated preemption, and the accounts must match what the allocations held.
#include <deque>

#include "base/log.h"
#include "model/status.h"
#include "proto/cluster/accounting.pb.h"
#include "proto/cluster/namespaces.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {
namespace {

class QuotaSharing : public ::testing::Test {
 protected:
    static constexpr int kGuaranteedGpus = 4;

    QuotaSharing() {
        log::set_level(log::Level::Off);
        auto options = testing::options(dir_.path, [](auto& config) {
            config.mutable_server()->set_min_heartbeat_ttl(kMinute);
            config.mutable_server()
                ->mutable_default_scheduler_config()
                ->mutable_preemption_config()
                ->set_batch_scheduler_enabled(true);
        });
        options.snapshot_threshold = 20;
        servers_ = Servers::start(world_, std::move(options), 3).value();
        site_.emplace(Environment{
            .runtime = world_, .timers = *timers_, .cluster = *servers_, .batch_time = 24 * kHour});
        for (int i = 0; i < kGuaranteedGpus; ++i) {
            auto node = simulated_node(world_, fmt::format("n{}", i), 4, 1000, 4096);
            add_simulated_driver(node, "mock");
            add_simulated_gpus(node, 2);
            machines_.emplace_back(*site_, std::move(node)).power_on();
        }
        world_.run_for(2 * kMinute);
    }

    template <class Response, class Request>
    Response call(std::string_view method, const Request& request) {
        const auto response = servers_->call_sync<Response>(method, request);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        return response ? *response : Response();
    }
    void add_team(const std::string& team) {
        cluster::PutQuotaRequest quota;
        quota.mutable_quota()->set_name(team);
        auto& limit = *quota.mutable_quota()->add_limits();
        limit.set_region("global");
        auto& gpus = *limit.mutable_guaranteed()->add_devices();
        gpus.set_name("gpu");
        gpus.set_count(kGuaranteedGpus);
        call<cluster::WriteMeta>("Quotas.Put", quota);
        cluster::PutNamespaceRequest ns;
        ns.mutable_namespace_()->set_name(team);
        ns.mutable_namespace_()->set_quota(team);
        call<cluster::WriteMeta>("Namespaces.Put", ns);
    }
    // Submits a gang of two members with one GPU each.
    void submit(const std::string& team, const std::string& id, int64_t priority) {
        cluster::JobRegisterRequest request;
        auto& job = *request.mutable_job() = testing::job(id, "batch", 2);
        request.mutable_write()->set_namespace_(team);
        job.set_namespace_(team);
        job.set_priority(priority);
        job.mutable_task_groups(0)->set_gang("ring");
        job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->add_devices()->set_name("gpu");
        call<cluster::JobRegisterResponse>("Job.Register", request);
    }
    void replace_leader() {
        size_t leader = 0;
        while (leader < 2 && !servers_->leads(leader)) ++leader;
        servers_->kill(leader);
        world_.run_for(kMinute);
        EXPECT_TRUE(servers_->revive(leader));
        world_.run_for(kMinute);
    }

    void expect_team(const std::string& team, int running, int evicted) {
        SCOPED_TRACE(team);
        cluster::UsageReportRequest request;
        request.mutable_query()->set_namespace_(team);
        const auto report = call<cluster::UsageReport>("Accounting.Report", request);
        std::map<std::string, int> members;
        int64_t gpu_seconds = 0;
        servers_->state()->allocs.each([&](std::string_view, const AllocPtr& record) {
            const auto& alloc = record->brief;
            if (alloc.ns != team) return;
            gpu_seconds += (alloc.client_terminal ? alloc.modify_time : report.end()) / kSecond -
                           alloc.create_time / kSecond;
            evicted -= record->alloc->desired_status() == model::kAllocDesiredEvict;
            if (alloc.client_status != model::kAllocClientRunning) return;
            --running;
            ++members[std::string(alloc.job_id)];
        });
        EXPECT_EQ(running, 0);
        EXPECT_EQ(evicted, 0);
        for (const auto& [job, count] : members) EXPECT_EQ(count, 2) << job;
        ASSERT_EQ(report.rows_size(), 1);
        EXPECT_NEAR(report.rows(0).gpu_hours() * 3600, static_cast<double>(gpu_seconds), 0.01);
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    const std::unique_ptr<TimerQueue> timers_ = world_.timers();
    std::unique_ptr<Servers> servers_;
    std::optional<Environment> site_;
    std::deque<Machine> machines_;
};

TEST_F(QuotaSharing, GuaranteesAndAccountsSurviveLeaderChanges) {
    add_team("borrower");
    add_team("owner");
    for (int i = 0; i < 5; ++i) submit("borrower", fmt::format("urgent-{}", i), 90);
    replace_leader();
    expect_team("borrower", 2 * kGuaranteedGpus, 0);
    for (int gangs = 1; gangs <= 4; ++gangs) {
        SCOPED_TRACE(gangs);
        submit("owner", fmt::format("routine-{}", gangs), 10);
        replace_leader();
        const int reclaimed = std::min(2 * gangs, kGuaranteedGpus);
        expect_team("owner", reclaimed, 0);
        expect_team("borrower", 2 * kGuaranteedGpus - reclaimed, reclaimed);
    }
}

TEST_F(QuotaSharing, OnlyTheGuaranteedPartOfAJobOverridesReservations) {
    const auto run = [&](const std::string& team, const std::string& id, int count, int64_t priority,
                         const std::string& gang) {
        cluster::JobRegisterRequest request;
        auto& job = *request.mutable_job() = testing::job(id, "batch", count);
        request.mutable_write()->set_namespace_(team);
        job.set_namespace_(team);
        job.set_priority(priority);
        auto& group = *job.mutable_task_groups(0);
        group.set_gang(gang);
        group.set_max_run_duration(kHour);
        group.mutable_tasks(0)->mutable_resources()->add_devices()->set_name("gpu");
        call<cluster::JobRegisterResponse>("Job.Register", request);
        world_.run_for(kMinute);
        return servers_->state()->job_allocs(team, id).size();
    };
    add_team("waiting");
    add_team("owner");
    EXPECT_EQ(run("waiting", "first", 1, 55, ""), 1);
    EXPECT_EQ(run("waiting", "whole-cluster", 8, 55, "ring"), 0);
    EXPECT_EQ(run("owner", "sweep", 7, 50, ""), kGuaranteedGpus);
}

}  // namespace
}  // namespace drover::server::sim
