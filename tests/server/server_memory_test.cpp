// SPDX-License-Identifier: Apache-2.0
// Tests what a server accepts, reports and frees as its memory runs short. The tests set the measured use.
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/health.pb.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/scaling.pb.h"
#include "server-lite/core.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

class ServerMemory : public ::testing::Test {
 protected:
    static constexpr uint64_t kLimit = 100U << 20U;

    void SetUp() override {
        ASSERT_TRUE(core_.start());
        router_ = &core_.start_rpc(nullptr);
        testing::run_until_idle();
    }
    void TearDown() override { core_.stop(); }

    MemoryBudget budget() {
        return MemoryBudget([this] { return MemoryUse{kLimit / 100 * percent_, kLimit}; });
    }
    ServerOptions server_options() {
        auto options = testing::simulated(testing::options());
        options.memory = budget();
        return options;
    }

    // Returns the refusal, or "" if the request succeeded.
    template <class Response, class Request>
    std::string refusal(std::string_view method, const Request& request) {
        const auto response = testing::call_rpc<Response>(*router_, method, request);
        if (response) return "";
        EXPECT_EQ(response.error().code(), Code::ResourceExhausted) << response.error().message();
        return response.error().message();
    }
    static model::Job job(const std::string& id, size_t padding = 0, int64_t count = 1) {
        auto job = testing::service_job(id, count);
        job.mutable_task_groups(0)->mutable_update()->set_max_parallel(0);  // no deployment blocks a change
        (*job.mutable_meta())["padding"] = std::string(padding, 'x');
        return job;
    }
    static cluster::JobRegisterRequest registration(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        request.mutable_write()->set_namespace_(job.namespace_());
        return request;
    }
    std::string submit(const model::Job& job) {
        return refusal<cluster::JobRegisterResponse>("Job.Register", registration(job));
    }
    std::string stop(const std::string& id, bool purge = false) {
        cluster::JobDeregisterRequest request;
        request.set_job_id(id);
        request.set_purge(purge);
        return refusal<cluster::JobDeregisterResponse>("Job.Deregister", request);
    }
    std::string scale(const std::string& id, int64_t count) {
        cluster::JobScaleRequest request;
        request.set_job_id(id);
        request.set_count(count);
        (*request.mutable_target())["Group"] = "g";
        return refusal<cluster::JobRegisterResponse>("Scaling.Scale", request);
    }
    std::string put(const std::string& path, size_t bytes, bool lock = false) {
        cluster::VariableWriteRequest request;
        request.mutable_variable()->set_path(path);
        (*request.mutable_variable()->mutable_items())["k"] = std::string(bytes, 'x');
        if (lock) request.set_action(cluster::VariableWriteRequest::LOCK);
        return refusal<cluster::VariableWriteResponse>("Variable.Write", request);
    }
    void add_parameterized(const std::string& id) {
        auto parent = testing::batch_job(id, 1);
        parent.mutable_parameterized_job();
        ASSERT_EQ(submit(parent), "");
    }
    std::string dispatch(const std::string& id) {
        cluster::JobDispatchRequest request;
        request.set_job_id(id);
        return refusal<cluster::JobDispatchResponse>("Dispatch.Job", request);
    }
    std::vector<JobPtr> children(const std::string& id) const {
        return core_.store.snapshot()->job_children("default", id);
    }
    cluster::Problem memory_problem() {
        const auto found = testing::ask<cluster::ProblemsResponse>(*router_, "ClusterHealth.Problems",
                                                                   cluster::ListRequest());
        for (const auto& problem : found.list().problems())
            if (problem.kind() == "server-memory") return problem;
        return {};
    }
    std::string severity() { return memory_problem().severity(); }
    double highest_percent() {
        cluster::MetricsRequest request;
        request.set_server(true);
        const auto found = testing::ask<cluster::MetricsResponse>(*router_, "Cluster.Metrics", request);
        for (const auto& gauge : found.gauges())
            if (gauge.name().ends_with("memory.highest_percent")) return gauge.value();
        return -1;
    }

    std::atomic<uint64_t> percent_ = 0;
    Core core_{server_options()};
    RpcRouter* router_ = nullptr;
};

TEST_F(ServerMemory, TheEventBufferFreesOldVersionsOfALargeJob) {
    testing::FakeClient client(*router_);
    ASSERT_TRUE(client.register_node());
    constexpr size_t kBytes = 500'000;
    std::vector<std::weak_ptr<const model::Job>> stored;
    for (size_t update = 0; update < 30; ++update) {
        ASSERT_EQ(submit(job("large", kBytes + update)), "");
        stored.push_back(core_.store.snapshot()->job("default", "large"));
        ASSERT_EQ(stop("large", true), "");
        ASSERT_TRUE(client.report(client.wait_for_allocs(update + 1), "complete"));
    }
    const auto kept = std::ranges::count(stored, false, &std::weak_ptr<const model::Job>::expired);
    EXPECT_LE(kept * kBytes, core_.options.memory.event_buffer());
    EXPECT_GT(kept, 0) << "subscribers still get the latest events";
}

TEST_F(ServerMemory, AnAllocationsEventDoesNotKeepItsJob) {
    model::Allocation alloc;
    alloc.set_id("a");
    auto version = std::make_shared<const model::Job>();
    const std::weak_ptr<const model::Job> watched = version;
    History history(1U << 20U);
    history.add({{1, TableId::Allocs, nullptr,
                  std::make_shared<const AllocRecord>(packed_alloc(alloc), std::move(version), false), "x"}});
    EXPECT_TRUE(watched.expired());
    EXPECT_EQ(history.after(0, 1).entries.at(0)->at(0).now<Allocs>()->brief.id, "a");
}

TEST_F(ServerMemory, HealthWarnsBeforeWorkIsRefused) {
    EXPECT_EQ(severity(), "");
    percent_ = 60;
    EXPECT_EQ(severity(), "warning");
    EXPECT_EQ(submit(job("web")), "");
    percent_ = 70;
    EXPECT_EQ(severity(), "critical");
}

TEST_F(ServerMemory, HealthExplainsARefusalAfterTheUseHasFallen) {
    percent_ = 80;
    ASSERT_NE(submit(job("web")), "");
    percent_ = 40;
    testing::advance(50 * kSecond);
    EXPECT_EQ(submit(job("web")), "");
    EXPECT_EQ(severity(), "warning");
    const auto description = memory_problem().description();
    EXPECT_NE(description.find("refused in the last minute, when the server used 80 of 100 MB"),
              std::string::npos);
    EXPECT_TRUE(description.ends_with("drover system gc")) << description;
    EXPECT_EQ(highest_percent(), 80);
    percent_ = 85;
    EXPECT_EQ(severity(), "critical");
    EXPECT_EQ(highest_percent(), 85);
    percent_ = 40;
    testing::advance(11 * kSecond);
    EXPECT_EQ(severity(), "");
    EXPECT_EQ(highest_percent(), 40);
}

TEST_F(ServerMemory, TheNamespaceThatStoresTheMostIsRefusedFirst) {
    cluster::PutNamespaceRequest create;
    create.mutable_namespace_()->set_name("small");
    ASSERT_EQ(refusal<cluster::WriteMeta>("Namespaces.Put", create), "");
    ASSERT_EQ(submit(job("large", 50'000)), "");
    auto other = job("first");
    other.set_namespace_("small");
    percent_ = 70;
    EXPECT_NE(submit(job("next")).find("(70 of 100 MB in use), so namespace \"default\""), std::string::npos);
    EXPECT_EQ(submit(other), "");
    other.set_id("second");
    EXPECT_EQ(submit(other), "");
    percent_ = 80;
    other.set_id("third");
    EXPECT_NE(submit(other).find("accepts no new work"), std::string::npos);
    percent_ = 50;
    EXPECT_EQ(submit(job("next")), "");
}

TEST_F(ServerMemory, OnlyGrowthIsRefused) {
    ASSERT_EQ(submit(job("web", 5000, 2)), "");
    ASSERT_EQ(put("secret", 5000), "");
    add_parameterized("convert");
    percent_ = 80;
    EXPECT_NE(submit(job("web", 10'000, 2)), "");
    EXPECT_NE(submit(job("web", 5000, 3)), "");
    EXPECT_NE(scale("web", 3), "");
    EXPECT_NE(dispatch("convert"), "");
    EXPECT_NE(put("secret", 10'000), "");
    EXPECT_NE(put("other", 1), "");

    EXPECT_EQ(submit(job("web", 5010, 2)), "");
    EXPECT_EQ(scale("web", 1), "");
    EXPECT_EQ(submit(job("web")), "");
    EXPECT_EQ(submit(job("web", 5000, 2)), "") << "a return to a stored version";
    EXPECT_EQ(put("secret", 5010), "");
    EXPECT_EQ(put("leader", 1, true), "");
    EXPECT_EQ(stop("convert"), "");
}

TEST_F(ServerMemory, AnExhaustedServerStillRunsAndStopsAcceptedWork) {
    ASSERT_EQ(submit(job("web")), "");
    add_parameterized("convert");
    percent_ = 95;
    testing::FakeClient client(*router_);
    client.beat = true;
    ASSERT_TRUE(client.register_node());
    const auto allocs = client.wait_for_allocs(1);
    ASSERT_EQ(allocs.size(), 1U);
    ASSERT_TRUE(client.report(allocs, "failed", core_.runtime.unix_now()));
    EXPECT_EQ(client.wait_for_allocs(2).size(), 2U) << "the replacement";
    EXPECT_NE(submit(job("web", 1)), "");
    EXPECT_NE(stop("convert"), "");
    EXPECT_EQ(stop("convert", true), "");
    EXPECT_EQ(stop("web"), "");
}

TEST_F(ServerMemory, AScheduleContinuesUnlessItsLaunchesPileUp) {
    auto backup = testing::batch_job("backup", 1);
    backup.mutable_periodic()->add_specs("* * * * *");
    ASSERT_EQ(submit(backup), "");
    percent_ = 80;
    testing::advance(5 * kMinute);
    EXPECT_EQ(children("backup").size(), 1U);
    percent_ = 0;
    testing::advance(kMinute);
    EXPECT_EQ(children("backup").size(), 2U);
}

TEST_F(ServerMemory, LargeRequestsWaitTheirTurnUpToALimit) {
    constexpr size_t kBytes = 500'000;
    std::vector<std::future<Result<cluster::JobRegisterResponse>>> responses(30);
    for (size_t i = 0; i < responses.size(); ++i)
        responses[i] = testing::send_request<cluster::JobRegisterResponse>(
            *router_, "Job.Register", registration(job(std::to_string(i), kBytes)));
    EXPECT_EQ(submit(job("small")), "");
    size_t accepted = 0;
    for (auto& response : responses) accepted += testing::await(std::move(response)).has_value();
    EXPECT_EQ(accepted, 2 + core_.options.memory.waiting_writes() / kBytes);
    const auto state = core_.store.snapshot();
    EXPECT_LT(state->job("default", "small")->create_index(), state->job("default", "5")->create_index());
    percent_ = 97;
    EXPECT_NE(submit(job("0", kBytes)).find("for a request of 488 KB"), std::string::npos);
}

TEST_F(ServerMemory, WaitingChildrenArePurgedAndRunningOnesStay) {
    add_parameterized("convert");
    add_parameterized("convert/other");
    testing::FakeClient client(*router_);
    client.node.mutable_node_resources()->mutable_memory()->set_memory_mb(15);
    ASSERT_TRUE(client.register_node());
    for (int i = 0; i < 4; ++i) ASSERT_EQ(dispatch("convert"), "");
    ASSERT_EQ(dispatch("convert/other"), "");
    percent_ = 95;
    ASSERT_EQ(stop("convert"), "");
    ASSERT_EQ(stop("convert", true), "");
    cluster::StopChildrenRequest request;
    request.set_parent_id("convert");
    const auto response =
        testing::ask<cluster::StopChildrenResponse>(*router_, "Dispatch.StopChildren", request);
    EXPECT_EQ(response.stopped(), 3);
    EXPECT_FALSE(response.more());
    ASSERT_EQ(children("convert").size(), 1U);
    EXPECT_EQ(children("convert")[0]->status(), "running");
    EXPECT_EQ(children("convert/other").size(), 1U);
}

TEST_F(ServerMemory, TheFormerStateIsFreedIfASnapshotDoesNotFitBesideIt) {
    for (int i = 0; i < 40; ++i) ASSERT_EQ(submit(job(std::to_string(i), 900'000)), "");
    StateStore store;
    Fsm follower(store, run_serially, budget());
    std::vector<std::string> records;
    ASSERT_TRUE(core_.fsm.capture()([&](std::string_view record) {
        records.emplace_back(record);
        return Status();
    }));
    const auto frees_former_state = [&] {
        const std::weak_ptr<const State> former = store.snapshot();
        size_t next = 0;
        bool freed = false;
        EXPECT_TRUE(follower.restore([&]() -> Result<std::optional<std::string>> {
            freed = former.expired();
            return next < records.size() ? std::optional(records[next++]) : std::nullopt;
        }));
        EXPECT_EQ(store.snapshot()->jobs.size(), 40U);
        return freed;
    };
    frees_former_state();
    EXPECT_FALSE(frees_former_state());
    percent_ = 80;
    EXPECT_TRUE(frees_former_state());
}

}  // namespace
}  // namespace drover::server
