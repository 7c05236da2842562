// SPDX-License-Identifier: Apache-2.0
// Tests which events subscribers receive, and when a subscription is closed.
#include "server-lite/core.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using testing::eventually;

class EventsTest : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(core_.start());
        router_ = &core_.start_rpc(nullptr);
        // Wait for the new cluster's initial log entries.
        ASSERT_TRUE(eventually([&] { return core_.store.snapshot()->index >= 2; }));
    }
    void TearDown() override { core_.stop(); }
    static EventListRequest request(const std::vector<std::string>& topics, uint64_t after,
                                    bool resume = true) {
        EventListRequest request;
        for (const auto& topic : topics) request.add_topics(topic);
        request.mutable_query()->set_min_index(after);
        request.mutable_query()->set_max_wait_ns(60 * kSecond);
        request.set_resume(resume);
        return request;
    }
    Result<EventListResponse> list(const EventListRequest& request) {
        return testing::call_rpc<EventListResponse>(*router_, "Event.List", request);
    }
    // Reads at least `count` events, each formatted as "Type Topic key".
    std::vector<std::string> follow(const std::vector<std::string>& topics, uint64_t after, size_t count) {
        std::vector<std::string> out;
        while (out.size() < count) {
            auto response = list(request(topics, after));
            if (!response) return {response.error().message()};
            after = response->meta().index();
            for (const auto& entry : response->entries())
                for (const auto& event : entry.events()) {
                    EXPECT_EQ(event.index(), entry.index());
                    out.push_back(fmt::format("{} {} {}", event.type(), event.topic(), event.key()));
                }
        }
        return out;
    }
    // Writes `count` evaluations in one log entry.
    uint64_t write_evals(int count, const std::string& name = "other", size_t bytes_each = 0) {
        cmd::Command command;
        for (int i = 0; i < count; ++i) {
            auto& eval = *command.mutable_eval_upsert()->add_evals();
            eval.set_id(fmt::format("{}-{}", name, i));
            eval.set_namespace_("default");
            eval.set_job_id(eval.id());
            eval.set_status("complete");
            eval.set_status_description(std::string(bytes_each, 'x'));
        }
        std::promise<uint64_t> written;
        core_.replica.propose(std::move(command),
                              [&](Result<uint64_t> index) { written.set_value(index.value_or(0)); });
        return testing::await(written.get_future());
    }

    Core core_{testing::simulated(testing::options())};
    RpcRouter* router_ = nullptr;
};

TEST_F(EventsTest, ReportJobChangesInOrder) {
    testing::FakeClient client(*router_);
    ASSERT_TRUE(client.register_node());
    const uint64_t before = core_.store.snapshot()->index;
    JobRegisterRequest job;
    *job.mutable_job() = testing::service_job("web", 1);
    const auto registered = testing::ask<JobRegisterResponse>(*router_, "Job.Register", job);
    const auto alloc = client.wait_for_allocs(1)[0];
    client.report({alloc}, "running");
    const std::vector<std::string> expected = {"JobRegistered Evaluation " + registered.eval_id(),
                                               "PlanResult Allocation " + alloc.id(),
                                               "AllocationUpdated Allocation " + alloc.id()};
    std::vector<std::string> received = follow({"Evaluation:web", "Allocation:" + alloc.id()}, before, 5);
    // The plan also completes the evaluation; the position of those events is unspecified.
    std::erase(received, "PlanResult Evaluation " + registered.eval_id());
    EXPECT_EQ(std::erase(received, "EvaluationUpdated Evaluation " + registered.eval_id()), 1u);
    EXPECT_EQ(received, expected);
    EXPECT_EQ(follow({"Job"}, before, 2),
              (std::vector<std::string>{"JobRegistered Job web", "PlanResult Job web"}))
        << "pending, then running";
}

TEST_F(EventsTest, PayloadsOmitSecrets) {
    testing::FakeClient client(*router_);
    ASSERT_TRUE(client.register_node());
    const auto response = list(request({"Node"}, 1));
    ASSERT_TRUE(response) << response.error().message();
    const auto& event = response->entries(0).events(0);
    EXPECT_EQ(event.payload().node().id(), client.node.id());
    EXPECT_EQ(event.payload().node().secret_id(), "");
}

TEST_F(EventsTest, ASubscriberBlocksUntilAMatchingEvent) {
    const uint64_t now = core_.store.snapshot()->index;
    std::promise<Result<EventListResponse>> promise;
    ports::call<EventListResponse>(*router_, "Event.List", request({"*:mine-0"}, now),
                                   [&](auto r) { promise.set_value(std::move(r)); });
    write_evals(3);
    const auto mine = write_evals(1, "mine");
    const auto response = testing::await(promise.get_future());
    ASSERT_TRUE(response);
    ASSERT_EQ(response->entries_size(), 1);
    EXPECT_EQ(response->entries(0).index(), mine);
}

TEST_F(EventsTest, ALaggingSubscriptionIsClosed) {
    const auto first = write_evals(1);
    write_evals(2, "large", core_.options.memory.event_buffer() / 2);
    const auto last = write_evals(1);
    const auto late = list(request({}, first - 1));
    ASSERT_FALSE(late);
    EXPECT_EQ(late.error().code(), Code::OutOfRange);
    EXPECT_EQ(late.error().message().substr(0, 62),
              "subscription closed by server, client should resubscribe: it h");
    // A new subscription starts at the oldest retained event.
    const auto fresh = list(request({}, first - 1, false));
    ASSERT_TRUE(fresh);
    EXPECT_GT(fresh->meta().index(), first);
    EXPECT_EQ(follow({}, fresh->meta().index() < last ? fresh->meta().index() : last - 1, 1),
              (std::vector<std::string>{"EvaluationUpdated Evaluation other-0"}));
}

TEST_F(EventsTest, AnUnknownTopicIsRefused) {
    for (const char* topic : {"Jobs", ":web", ""}) EXPECT_FALSE(list(request({topic}, 1))) << topic;
    EXPECT_TRUE(list(request({"ACLToken"}, 0))) << "where nothing ever happens";
}

TEST(Events, SurviveARestart) {
    testing::TempDir dir;
    auto server = testing::start(dir.path);
    testing::run(*server, testing::batch_job("web", 1));
    server->stop();
    server = nullptr;
    server = testing::start(dir.path);
    EventListRequest request;
    request.add_topics("Job:web");
    const auto response = testing::ask<EventListResponse>(server->port(), "Event.List", request);
    ASSERT_GT(response.entries_size(), 0);
    EXPECT_EQ(response.entries(0).events(0).type(), "JobRegistered");
}

}  // namespace
}  // namespace drover::server
