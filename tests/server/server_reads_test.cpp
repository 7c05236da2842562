// SPDX-License-Identifier: Apache-2.0
// Tests read RPCs, and that they do not delay writes or clients.
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/search.pb.h"
#include "server-lite/core.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using testing::ask;
using testing::run;
using testing::start;

// Uses real threads, because it blocks a thread pool.
TEST(Reads, DoNotDelayWritesOrClients) {
    Core core{testing::options()};
    ASSERT_TRUE(core.start());
    auto& router = core.start_rpc(nullptr);
    // Block every thread of the read pool.
    std::promise<void> go_on;
    const auto held = go_on.get_future().share();
    for (unsigned i = 0; i < 2 * std::max(2u, std::thread::hardware_concurrency()); ++i)
        ASSERT_TRUE(core.reads.post([held] { held.wait(); }));
    std::promise<Result<SearchResponse>> search;
    ports::call<SearchResponse>(router, "Cluster.Search", SearchRequest(),
                                [&](auto r) { search.set_value(std::move(r)); });
    JobRegisterRequest request;
    *request.mutable_job() = testing::batch_job("j", 1);
    EXPECT_FALSE(ask<JobRegisterResponse>(router, "Job.Register", request).eval_id().empty());
    testing::FakeClient client(router);
    ASSERT_TRUE(client.register_node());
    EXPECT_EQ(client.wait_for_allocs(1).size(), 1u);
    // Single-row reads and short lists must also succeed while the thread pool for reads is blocked.
    JobGetRequest one;
    one.set_job_id("j");
    EXPECT_TRUE(ask<JobGetResponse>(router, "Job.Get", one).has_job());
    EXPECT_EQ(ask<JobListResponse>(router, "Job.List", ListRequest()).jobs_size(), 1);
    auto answer = search.get_future();
    EXPECT_EQ(answer.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
    go_on.set_value();
    EXPECT_EQ(answer.get()->contexts().at("jobs").ids_size(), 1);
    core.stop();
}

TEST(Reads, FuzzySearchRanksSubstringMatches) {
    auto server = start(testing::options("", [](auto& config) {
        auto& search = *config.mutable_server()->mutable_search();
        search.set_fuzzy_enabled(true);
        search.set_min_term_length(2);
        search.set_limit_results(2);
    }));
    for (const char* id : {"a-web", "Web", "web-1", "other"}) {
        auto job = testing::batch_job(id, 1);
        auto& task = *job.mutable_task_groups(0)->mutable_tasks(0);
        (*task.mutable_config()->mutable_fields())["image"].set_string_value(fmt::format("{}:latest", id));
        run(*server, job);
    }
    const auto find = [&](const std::string& text, const std::string& context) {
        FuzzySearchRequest request;
        request.set_text(text);
        request.set_context(context);
        const auto response = ask<FuzzySearchResponse>(server->port(), "Searches.Fuzzy", request);
        std::string found;
        const std::map<std::string, FuzzySearchResponse::Matches> contexts(response.contexts().begin(),
                                                                           response.contexts().end());
        for (const auto& [name, matches] : contexts) {
            found += name + (matches.truncated() ? "..." : "") + ":";
            for (const auto& match : matches.found())
                found += fmt::format(" {}({})", match.id(),
                                     join({match.scope().begin(), match.scope().end()}, "/"));
            found += "\n";
        }
        return found;
    };
    EXPECT_EQ(find("wEB", "jobs"),
              "images...: Web:latest(default/Web/g/t) web-1:latest(default/web-1/g/t)\n"
              "jobs...: Web(default/Web) web-1(default/web-1)\n");
    EXPECT_EQ(find("other", "images"), "images: other:latest(default/other/g/t)\n");
    EXPECT_EQ(find("nobody", "all"), "");
}

TEST(Reads, ListsComeInPages) {
    auto server = start();
    for (const char* id : {"a", "web-1", "web-2", "web-3", "z"}) run(*server, testing::batch_job(id, 1));
    auto page = [&](const std::string& token, bool reverse, const std::string& ns) {
        ListRequest request;
        request.mutable_query()->set_namespace_(ns);
        request.mutable_query()->set_prefix("web");
        request.mutable_query()->set_per_page(2);
        request.mutable_query()->set_next_token(token);
        request.mutable_query()->set_reverse(reverse);
        const auto response = ask<JobListResponse>(server->port(), "Job.List", request);
        std::string ids;
        for (const auto& job : response.jobs()) ids += job.id() + " ";
        return ids + "| " + response.meta().next_token();
    };
    for (const char* ns : {"default", "*"}) {
        EXPECT_EQ(page("", false, ns), "web-1 web-2 | default.web-3");
        EXPECT_EQ(page("default.web-3", false, ns), "web-3 | ");
        EXPECT_EQ(page("", true, ns), "web-3 web-2 | default.web-1");
        EXPECT_EQ(page("default.web-1", true, ns), "web-1 | ");
    }
}

TEST(Reads, FiltersCanUseFieldsOutsideTheStub) {
    auto server = start();
    testing::FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    run(*server, testing::batch_job("j", 1));
    ASSERT_EQ(client.wait_for_allocs(1).size(), 1u);
    auto count = [&](const std::string& method, auto request, auto response, const std::string& filter) {
        request.mutable_query()->set_filter(filter);
        auto answer = testing::call_rpc<decltype(response)>(server->port(), method, request);
        return answer ? answer->GetReflection()->FieldSize(*answer,
                                                           answer->GetDescriptor()->FindFieldByNumber(2))
                      : -1;
    };
    auto nodes = [&](const char* f) { return count("Node.List", NodeListRequest(), NodeListResponse(), f); };
    auto allocs = [&](const char* f) {
        return count("Alloc.List", AllocListRequest(), AllocListResponse(), f);
    };
    auto jobs = [&](const char* f) { return count("Job.List", ListRequest(), JobListResponse(), f); };
    EXPECT_EQ(nodes("Attributes[\"kernel.name\"] == \"linux\""), 1);
    EXPECT_EQ(nodes("Drain == true"), 0);
    EXPECT_EQ(nodes("SecretID is not empty"), -1);
    EXPECT_EQ(allocs("AllocatedResources.Tasks is not empty"), 1);
    EXPECT_EQ(allocs("Job.Type == batch and JobType == batch"), 1);
    EXPECT_EQ(jobs("Version == 0"), 1);
    EXPECT_EQ(jobs("Version == 1"), 0);
    EXPECT_EQ(jobs("Nonsense == 1"), -1);
}

// An invalid blocking query fails without waiting for a change.
TEST(Reads, AnInvalidQueryFailsImmediately) {
    auto server = start();
    ListRequest request;
    request.mutable_query()->set_min_index(1'000'000);
    request.mutable_query()->set_filter("Nonsense == 1");
    const auto answer = testing::call_rpc<JobListResponse>(server->port(), "Job.List", request);
    ASSERT_FALSE(answer);
    EXPECT_EQ(answer.error().code(), Code::InvalidArgument);
}

TEST(Reads, JobSizeAndErrorCountAreLimited) {
    auto server = start();
    JobRegisterRequest request;
    for (int i = 0; i < 10'000; ++i) request.mutable_job()->add_task_groups();
    const auto wrong = testing::call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request);
    ASSERT_FALSE(wrong);
    EXPECT_NE(wrong.error().message().find("further errors are not listed"), std::string::npos);
    EXPECT_LT(wrong.error().message().size(), 100'000u);
    request.mutable_job()->add_task_groups();
    const auto answer = testing::call_rpc<JobRegisterResponse>(server->port(), "Job.Register", request);
    ASSERT_FALSE(answer);
    EXPECT_NE(answer.error().message().find("10001 task groups"), std::string::npos)
        << answer.error().message();
}

}  // namespace
}  // namespace drover::server
