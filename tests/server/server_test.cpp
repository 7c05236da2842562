// SPDX-License-Identifier: Apache-2.0
// A whole server in this process, asked through its ClusterPort as agents and the HTTP API ask it, with a
// client played by the test: it registers, polls its allocations and reports on them.
#include "server-lite/server.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

TEST(Server, PlacesAJobAndFollowsItToItsEnd) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto registered = run(*server, testing::batch_job("hello", 3));
    EXPECT_FALSE(registered.eval_id().empty());
    EXPECT_EQ(registered.meta().index(), registered.job_modify_index());

    auto allocs = client.wait_for_allocs(3);
    ASSERT_EQ(allocs.size(), 3u);
    std::set<std::string> names;
    for (const auto& alloc : allocs) {
        names.insert(alloc.name());
        EXPECT_EQ(alloc.desired_status(), "run");
        EXPECT_EQ(alloc.client_status(), "pending");
        EXPECT_EQ(alloc.job().id(), "hello");
        EXPECT_EQ(alloc.node_id(), client.node.id());
        AllocGetRequest get;
        get.set_alloc_id(alloc.id());
        const auto metrics = ask<AllocGetResponse>(server->port(), "Alloc.Get", get).alloc().metrics();
        EXPECT_EQ(metrics.nodes_evaluated(), 1);
        ASSERT_EQ(metrics.score_meta_data_size(), 1);
        EXPECT_EQ(metrics.score_meta_data(0).node_id(), client.node.id());
        EXPECT_GT(metrics.score_meta_data(0).scores().at("binpack"), 0);
        EXPECT_GT(alloc.allocated_resources().tasks().at("t").cpu().cpu_shares(), 0);
    }
    EXPECT_EQ(names, (std::set<std::string>{"hello.g[0]", "hello.g[1]", "hello.g[2]"}));
    ASSERT_TRUE(client.report(allocs, "running"));
    EXPECT_EQ(get_job(*server, "hello").status(), "running");
    ASSERT_TRUE(client.report(allocs, "complete"));
    EXPECT_TRUE(eventually([&] { return get_job(*server, "hello").status() == "dead"; }));

    JobGetRequest request;
    request.set_job_id("hello");
    auto summary = ask<JobSummaryResponse>(server->port(), "Job.Summary", request).summary();
    EXPECT_EQ(summary.summary().at("g").complete(), 3);
    EXPECT_EQ(summary.summary().at("g").running(), 0);
    EXPECT_EQ(summary.summary().at("g").queued(), 0);
}

TEST(Server, KeepsEverythingOverARestart) {
    TempDir dir;
    model::Node node;
    model::Job before;
    std::vector<model::AllocationListStub> allocs;
    {
        auto server = start(dir.path);
        FakeClient client(server->port());
        node = client.node;
        ASSERT_TRUE(client.register_node());
        run(*server, testing::service_job("web", 2));
        auto placed = client.wait_for_allocs(2);
        ASSERT_EQ(placed.size(), 2u);
        ASSERT_TRUE(client.report(placed, "running"));
        before = get_job(*server, "web");
        allocs = allocs_of(*server, "web");
    }
    // Once from the log alone, once from a snapshot and the log.
    for (uint64_t threshold : {uint64_t{8192}, uint64_t{1}, uint64_t{1}}) {
        ServerOptions with_threshold = options(dir.path);
        with_threshold.snapshot_threshold = threshold;
        auto server = start(std::move(with_threshold));
        EXPECT_EQ(get_job(*server, "web").SerializeAsString().size(), before.SerializeAsString().size());
        auto after = allocs_of(*server, "web");
        ASSERT_EQ(after.size(), allocs.size());
        for (size_t i = 0; i < after.size(); ++i) {
            EXPECT_EQ(after[i].id(), allocs[i].id());
            EXPECT_EQ(after[i].client_status(), "running");
            EXPECT_EQ(after[i].modify_index(), allocs[i].modify_index());
        }
        // The client goes on where it was: nothing is placed again, its secret still counts.
        FakeClient again(server->port());
        again.node = node;
        ASSERT_TRUE(again.register_node());
        EXPECT_EQ(again.wait_for_allocs(2).size(), 2u);
    }
}

TEST(Server, MeasuresItselfAndANode) {
    auto server = start(options("", [](auto& config) {
        config.set_name("one");
        config.mutable_advertise()->set_serf("10.0.0.1:4648");
    }));
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::batch_job("hello", 2));
    const auto allocs = client.wait_for_allocs(2);
    ASSERT_EQ(allocs.size(), 2u);
    ASSERT_TRUE(client.report({allocs[0]}, "running"));

    MetricsRequest request;
    request.set_node_id(client.node.id());
    auto measured = [&] {
        std::map<std::string, double> all;
        const auto answer = ask<MetricsResponse>(server->port(), "Cluster.Metrics", request);
        for (const auto& gauge : answer.gauges()) {
            all[gauge.name()] = gauge.value();
            if (gauge.name().starts_with("client.")) {
                EXPECT_EQ(gauge.labels().at("node_id"), client.node.id());
            }
            if (gauge.name().starts_with("nomad.job_summary.")) {
                EXPECT_EQ(gauge.labels().at("job"), "hello");
            }
        }
        return all;
    };
    auto node = measured();
    EXPECT_EQ(node.at("client.allocations.running"), 1);
    EXPECT_EQ(node.at("client.allocations.pending"), 1);
    EXPECT_GT(node.at("client.allocated.cpu"), 0);
    EXPECT_FALSE(node.contains("nomad.heartbeat.active"));
    request.set_server(true);
    auto both = measured();
    EXPECT_EQ(both.at("nomad.heartbeat.active"), 1);
    EXPECT_EQ(both.at("nomad.job_summary.running"), 1);
    EXPECT_EQ(both.at("nomad.job_status.running"), 1);
    EXPECT_EQ(both.at("nomad.blocked_evals.total_blocked"), 0);

    const auto members = ask<model::ServerMembers>(server->port(), "Cluster.Members", StatusRequest());
    ASSERT_EQ(members.members_size(), 1);
    EXPECT_EQ(members.members(0).name(), "one.global");
    EXPECT_EQ(members.members(0).addr(), "10.0.0.1");
}

TEST(Server, BlocksWithoutRoomAndGoesOnWhenThereIsSome) {
    auto server = start();
    auto job = testing::batch_job("big", 1);
    run(*server, job);
    JobGetRequest of;
    of.set_job_id("big");
    ASSERT_TRUE(eventually([&] {
        auto evals = ask<EvalListResponse>(server->port(), "Job.Evaluations", of).evals();
        return std::any_of(evals.begin(), evals.end(), [](const auto& e) { return e.status() == "blocked"; });
    }));
    EXPECT_EQ(get_job(*server, "big").status(), "pending");
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    EXPECT_EQ(client.wait_for_allocs(1).size(), 1u);
    EXPECT_TRUE(eventually([&] {
        auto evals = ask<EvalListResponse>(server->port(), "Job.Evaluations", of).evals();
        return std::none_of(evals.begin(), evals.end(),
                            [](const auto& e) { return e.status() == "blocked"; });
    }));
}

// A log entry has a largest size, and with it a plan.
TEST(Server, PlacesAJobThatIsTooLargeForOnePlan) {
    ServerOptions small_plans = options();
    small_plans.plan_placements_max = 7;
    auto server = start(std::move(small_plans));
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::batch_job("large", 20));
    EXPECT_EQ(client.wait_for_allocs(20).size(), 20u);
    EXPECT_TRUE(eventually([&] { return get_job(*server, "large").status() == "running"; }));
    EXPECT_EQ(allocs_of(*server, "large").size(), 20u);
}

TEST(Server, SaysWhyNothingFits) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::batch_job("toobig", 1);
    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(1 << 20);
    JobPlanRequest plan;
    *plan.mutable_job() = job;
    plan.set_diff(true);
    auto planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
    ASSERT_TRUE(planned.failed_tg_allocs().contains("g"));
    EXPECT_EQ(planned.failed_tg_allocs().at("g").dimension_exhausted().at("memory"), 1);
    ASSERT_EQ(planned.failed_tg_allocs().at("g").shortages_size(), 1);
    const auto& memory = planned.failed_tg_allocs().at("g").shortages(0);
    EXPECT_EQ(memory.asked(), 1 << 20);
    EXPECT_EQ(memory.free(), client.node.node_resources().memory().memory_mb());
    EXPECT_EQ(planned.job_modify_index(), 0u);
    EXPECT_EQ(planned.diff().type(), "Added");
    ASSERT_EQ(planned.created_evals_size(), 1);
    EXPECT_EQ(planned.created_evals(0).status(), "blocked");
    JobGetRequest get;
    get.set_job_id("toobig");
    EXPECT_FALSE(ask<JobGetResponse>(server->port(), "Job.Get", get).has_job());

    job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_memory_mb(10);
    job.mutable_task_groups(0)->mutable_tasks(0)->set_driver("nothere");
    *plan.mutable_job() = job;
    planned = ask<JobPlanResponse>(server->port(), "Job.Plan", plan);
    EXPECT_EQ(planned.failed_tg_allocs().at("g").constraint_filtered().at("missing drivers"), 1);
}

TEST(Server, SummariesCountTheJobThatIsThere) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    JobGetRequest of;
    of.set_job_id("web");
    auto counts = [&] {
        const auto summary = ask<JobSummaryResponse>(server->port(), "Job.Summary", of).summary();
        const auto& group = summary.summary().at("g");
        return fmt::format("{} queued, {} running, {} complete", group.queued(), group.running(), group.complete());
    };
    auto job = testing::service_job("web", 2);
    auto& resources = *job.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources();
    resources.set_memory_mb(1 << 20);
    run(*server, job);
    EXPECT_TRUE(eventually([&] { return counts() == "2 queued, 0 running, 0 complete"; })) << counts();
    resources.set_memory_mb(10);
    run(*server, job);
    const auto first = client.wait_for_allocs(2);
    ASSERT_TRUE(client.report(first, "running"));
    EXPECT_TRUE(eventually([&] { return counts() == "0 queued, 2 running, 0 complete"; })) << counts();

    JobDeregisterRequest purge;
    purge.set_job_id("web");
    purge.set_purge(true);
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", purge);
    run(*server, job);
    // The first two are stopped, or go on for the new job: as the one or the other evaluation comes first.
    EXPECT_TRUE(eventually([&] {
        for (const auto& alloc : client.allocs())
            client.report({alloc}, alloc.desired_status() == "run" ? "running" : "complete");
        return counts() == "0 queued, 2 running, 0 complete";
    })) << counts();
}

TEST(Server, ChecksTheJobsIndex) {
    auto server = start();
    JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("checked", 1);
    request.set_enforce_index(true);
    request.set_job_modify_index(7);
    auto refused = call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "Enforcing job modify index 7: job does not exist");
    request.set_job_modify_index(0);
    auto first = ask<JobRegisterResponse>(server->port(), "Job.Register", request);
    EXPECT_FALSE(call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request));
    request.set_job_modify_index(first.job_modify_index());
    request.mutable_job()->set_priority(70);
    auto second = ask<JobRegisterResponse>(server->port(), "Job.Register", request);
    EXPECT_GT(second.job_modify_index(), first.job_modify_index());
    EXPECT_EQ(get_job(*server, "checked").version(), 1u);
    // The same once more is no new version.
    request.set_job_modify_index(second.job_modify_index());
    auto third = ask<JobRegisterResponse>(server->port(), "Job.Register", request);
    EXPECT_EQ(third.job_modify_index(), second.job_modify_index());
    EXPECT_EQ(get_job(*server, "checked").version(), 1u);
}

TEST(Server, StopsAndPurges) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::service_job("web", 2));
    auto allocs = client.wait_for_allocs(2);
    ASSERT_TRUE(client.report(allocs, "running"));
    JobDeregisterRequest stop;
    stop.set_job_id("web");
    auto stopped = ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    EXPECT_FALSE(stopped.eval_id().empty());
    EXPECT_TRUE(client.wait_until([](const auto& all) {
        return std::all_of(all.begin(), all.end(),
                           [](const auto& a) { return a.desired_status() == "stop"; });
    }));
    ASSERT_TRUE(client.report(client.allocs(), "complete"));
    EXPECT_TRUE(eventually([&] { return get_job(*server, "web").status() == "dead"; }));
    EXPECT_TRUE(get_job(*server, "web").stop());
    EXPECT_EQ(run(*server, get_job(*server, "web")).job_modify_index(), stopped.job_modify_index());
    EXPECT_TRUE(get_job(*server, "web").stop()) << "a job that is put back as it was stays stopped";
    stop.set_purge(true);
    const auto listed = [&] {
        return ask<AllocListResponse>(server->port(), "Alloc.List", AllocListRequest()).allocs_size();
    };
    EXPECT_EQ(listed(), 2);
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    EXPECT_EQ(listed(), 0);
    EXPECT_TRUE(allocs_of(*server, "web").empty());
    JobGetRequest get;
    get.set_job_id("web");
    EXPECT_FALSE(ask<JobGetResponse>(server->port(), "Job.Get", get).has_job());
    stop.set_job_id("never-was");
    EXPECT_TRUE(ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop).eval_id().empty());
}

TEST(Server, StopsWithoutTheShutdownDelayWhenAsked) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::service_job("web", 1));
    ASSERT_TRUE(client.report(client.wait_for_allocs(1), "running"));
    JobDeregisterRequest stop;
    stop.set_job_id("web");
    stop.set_no_shutdown_delay(true);
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", stop);
    ASSERT_TRUE(client.wait_until([](const auto& all) { return all.at(0).desired_status() == "stop"; }));
    EXPECT_TRUE(client.allocs().at(0).desired_transition().no_shutdown_delay());
}

TEST(Server, StartsAgainAfterTextThatIsNoUtf8) {
    TempDir dir;
    {
        auto server = start(dir.path);
        FakeClient client(server->port());
        (*client.node.mutable_drivers())["mock"].set_health_description("last output: \xe9");
        EXPECT_TRUE(client.register_node());
    }
    auto again = Server::start(simulated(options(dir.path)));
    EXPECT_TRUE(again) << again.error().message();
}

TEST(Server, ReplacesFailedAllocationsByPolicy) {
    auto server = start();
    FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    auto job = testing::batch_job("flaky", 1);
    auto& policy = *job.mutable_task_groups(0)->mutable_reschedule_policy();
    policy.set_attempts(1);
    policy.set_interval(kHour);
    policy.set_delay(5 * kSecond);
    policy.set_delay_function("constant");
    policy.set_unlimited(false);
    run(*server, job);
    auto first = client.wait_for_allocs(1);
    ASSERT_EQ(first.size(), 1u);
    // It failed long enough ago: the delay is over.
    ASSERT_TRUE(client.report(first, "failed", runtime().unix_now() - 10 * kSecond));
    ASSERT_TRUE(client.wait_until([](const auto& all) { return all.size() == 2; }));
    for (const auto& alloc : client.allocs()) {
        if (alloc.id() == first[0].id()) {
            EXPECT_EQ(alloc.desired_status(), "stop");
            EXPECT_EQ(alloc.desired_description(), "alloc was rescheduled because it failed");
            continue;
        }
        EXPECT_EQ(alloc.previous_allocation(), first[0].id());
        ASSERT_EQ(alloc.reschedule_tracker().events_size(), 1);
        EXPECT_EQ(alloc.reschedule_tracker().events(0).prev_alloc_id(), first[0].id());
        // The second failure is the last: one attempt an hour.
        ASSERT_TRUE(client.report({alloc}, "failed", runtime().unix_now() - 10 * kSecond));
    }
    EXPECT_TRUE(eventually([&] { return get_job(*server, "flaky").status() == "dead"; }));
    EXPECT_EQ(allocs_of(*server, "flaky").size(), 2u);
}

TEST(Server, AnswersBlockingQueriesWhenTheIndexMoves) {
    auto server = start();
    ListRequest request;
    auto first = ask<JobListResponse>(server->port(), "Job.List", request);
    EXPECT_GE(first.meta().index(), 1u);
    request.mutable_query()->set_min_index(first.meta().index());
    request.mutable_query()->set_max_wait_ns(20 * kMillisecond);
    auto same =
        ask<JobListResponse>(server->port(), "Job.List", request);  // the wait is over, nothing has moved
    EXPECT_EQ(same.jobs_size(), 0);
    request.mutable_query()->set_max_wait_ns(30 * kSecond);
    std::promise<Result<JobListResponse>> answer;
    ports::call<JobListResponse>(server->port(), "Job.List", request,
                                 [&](auto r) { answer.set_value(std::move(r)); });
    run(*server, testing::batch_job("j", 1));
    auto moved = await(answer.get_future());
    ASSERT_TRUE(moved);
    EXPECT_GT(moved->meta().index(), first.meta().index());
    EXPECT_EQ(moved->jobs_size(), 1);

    // One who follows a job hears of its end, and one who waits for it to come hears of that.
    JobGetRequest get;
    get.set_job_id("j");
    get.mutable_query()->set_min_index(get_job(*server, "j").modify_index());
    get.mutable_query()->set_max_wait_ns(30 * kSecond);
    const int64_t began = runtime().mono_now();
    JobDeregisterRequest purge;
    purge.set_job_id("j");
    purge.set_purge(true);
    ask<JobDeregisterResponse>(server->port(), "Job.Deregister", purge);
    const auto gone = ask<JobGetResponse>(server->port(), "Job.Get", get);
    EXPECT_FALSE(gone.has_job());
    EXPECT_GT(gone.meta().index(), get.query().min_index());
    EXPECT_LT(runtime().mono_now() - began, 20 * kSecond);
    get.mutable_query()->set_min_index(gone.meta().index());
    std::promise<Result<JobGetResponse>> made;
    ports::call<JobGetResponse>(server->port(), "Job.Get", get, [&](auto r) { made.set_value(std::move(r)); });
    run(*server, testing::batch_job("j", 1));
    EXPECT_TRUE(await(made.get_future())->has_job());

    auto cancel = std::make_shared<ports::CancelToken>();
    std::promise<Result<JobListResponse>> cancelled;
    request.mutable_query()->set_min_index(1'000'000);
    ports::call<JobListResponse>(
        server->port(), "Job.List", request, [&](auto r) { cancelled.set_value(std::move(r)); }, cancel);
    cancel->cancel();
    EXPECT_EQ(await(cancelled.get_future()).error().code(), Code::Cancelled);
}

TEST(Server, RefusesADirectoryInUseAndADamagedLog) {
    TempDir dir;
    {
        auto server = start(dir.path);
        auto second = Server::start(simulated(options(dir.path)));
        ASSERT_FALSE(second);
        EXPECT_NE(second.error().message().find("in use by another process"), std::string::npos)
            << second.error().message();
    }
    ASSERT_TRUE(write_file(dir.path + "/server/raft.db",
                           "this is no database, and it is long enough to be read as one"));
    auto damaged = Server::start(simulated(options(dir.path)));
    ASSERT_FALSE(damaged);
    EXPECT_EQ(damaged.error().code(), Code::DataLoss);
    EXPECT_NE(damaged.error().message().find(dir.path + "/server/raft.db"), std::string::npos);
    EXPECT_TRUE(read_file(dir.path + "/server/raft.db")->starts_with("this is no database"));
}

}  // namespace
}  // namespace drover::server
