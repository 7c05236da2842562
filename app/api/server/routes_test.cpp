// SPDX-License-Identifier: Apache-2.0
// What single endpoints answer, from outside.
#include "api/server/router.h"
#include "api/testing/http_fixture.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/cluster/runs.pb.h"

namespace drover::api {
namespace {

using testing::HttpServerTest;

size_t count_of(std::string_view text, std::string_view part) {
    size_t count = 0;
    for (auto at = text.find(part); at != std::string_view::npos; at = text.find(part, at + 1)) ++count;
    return count;
}

TEST_F(HttpServerTest, WhatIsHereIsAnsweredInAnyRegion) {
    start();
    EXPECT_HAS(get(fmt::format("/v1/client/fs/ls/{}?region=mars", node_.alloc)), "200 OK");
    EXPECT_HAS(get("/v1/client/stats?region=mars&node_id=" + node_.id), "200 OK");
}

TEST_F(HttpServerTest, RunsInProtobufHideWhatJsonHides) {
    cluster_.on<cluster::RunListRequest, cluster::RunListResponse>(
        "Runs.List", [](const auto&) -> Result<cluster::RunListResponse> {
            cluster::RunListResponse response;
            auto& run = *response.add_runs();
            run.set_job_id("train");
            (*run.mutable_counts())["running"] = 2;
            run.set_owner_identity("secret");
            auto& index = *run.add_indexes();
            model::RunIndex::GetReflection()->MutableUnknownFields(&index)->AddLengthDelimited(999, "secret");
            return response;
        });
    start();
    EXPECT_HAS(get("/v1/runs"), R"("JobID":"train")");
    const auto reply = get("/v1/runs", "Accept: application/x-protobuf\r\n");
    EXPECT_HAS(reply, "Content-Type: application/x-protobuf");
    EXPECT_FALSE(reply.contains("secret"));
    cluster::RunListResponse list;
    ASSERT_TRUE(list.ParseFromString(reply.substr(reply.find("\r\n\r\n") + 4)));
    EXPECT_EQ(list.runs(0).counts().at("running"), 2);
}

// Whatever asks the cluster says which region is meant: no route forgets it.
TEST_F(HttpServerTest, EveryQuestionIsForTheRegionThatIsNamed) {
    start();
    const std::string body =
        R"({"Job":{"ID":"a"},"JobID":"a","DeploymentID":"a","NodeID":"a","Eligibility":"eligible",)"
        R"("Prefix":"a","Path":"a","Items":{"a":"b"}})";
    int asked = 0;
    for (const auto family :
         {event_routes(), service_routes(), job_routes(), namespace_routes(), node_routes(), alloc_routes(),
          eval_routes(), client_routes(), variable_routes(), cluster_routes()})
        for (const auto& route : family) {
            if (route.pattern == "/v1/regions") continue;
            const std::string id = route.pattern.starts_with("/v1/client/") ? new_uuid() : "a";
            const auto path = replace_all(replace_all(route.pattern, "**", "*"), "*", id);
            const int before = cluster_.count();
            ask(fmt::format(
                "{} {}?region=mars&version=1&node_id=b HTTP/1.1\r\nConnection: close\r\nContent-Length: {}"
                "\r\n\r\n{}",
                route.method == "*" ? "GET" : route.method, path, body.size(), body));
            if (cluster_.count() == before) continue;
            ++asked;
            EXPECT_HAS(cluster_.last(), "region: \"mars\"") << route.method << " " << route.pattern;
        }
    EXPECT_GT(asked, 50);
}

TEST_F(HttpServerTest, HeadersForBrowsersComeOnce) {
    node_.log_pieces = {"hello\n"};
    start();
    const std::vector<std::string> paths = {
        "/v1/client/fs/ls/" + node_.alloc, "/v1/client/stats",
        fmt::format("/v1/client/fs/logs/{}?task=server&type=stdout", node_.alloc)};
    for (const auto& path : paths) EXPECT_HAS(get(path), "Access-Control-Allow-Origin: *\r\n");
    EXPECT_EQ(count_of(get("/v1/jobs"), "Access-Control-Allow-Origin"), 0u);

    options_.response_headers = {{"access-control-allow-origin", "https://ui.example"}};
    start();
    for (const auto& path : paths) {
        const auto answer = get(path);
        EXPECT_HAS(answer, "access-control-allow-origin: https://ui.example\r\n");
        EXPECT_EQ(count_of(answer, "Access-Control-Allow-Origin"), 0u) << answer;
    }
}

TEST_F(HttpServerTest, ABadFilterIsTheClientsMistake) {
    cluster_.on<cluster::ListRequest, cluster::JobListResponse>(
        "Job.List", [](const auto&) -> Result<cluster::JobListResponse> {
            return make_error(Code::InvalidArgument, "failed to read filter expression: x");
        });
    start();
    EXPECT_HAS(get("/v1/jobs?filter=x"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/jobs"), "HTTP/1.1 500 ");
}

TEST_F(HttpServerTest, WhatDoesNotExistIsNotAnsweredForAJob) {
    cluster_.on<cluster::ListRequest, cluster::NamespaceListResponse>(
        "Cluster.Namespaces", [](const auto&) -> Result<cluster::NamespaceListResponse> {
            cluster::NamespaceListResponse response;
            response.mutable_meta()->set_index(3);
            return response;
        });
    start();
    for (std::string_view path : {"/v1/volumes", "/v1/volumes?type=other"}) {
        const auto answer = get(path);
        EXPECT_HAS(answer, "X-Nomad-Index: 3\r\n");
        EXPECT_HAS(answer, "\r\n\r\n[]");
    }
    EXPECT_HAS(get("/v1/job/web/scale"), "HTTP/1.1 501 ");
    EXPECT_HAS(ask("PUT /v1/acl/unknown?x=1 HTTP/1.1\r\nConnection: close\r\n\r\n"),
               "\r\n\r\nPUT /v1/acl/unknown: not supported by this version");
}

TEST_F(HttpServerTest, ServicesAreFoundByNameJobAndAllocation) {
    cluster_.on<cluster::ServiceInstancesRequest, cluster::ServiceInstancesResponse>(
        "Service.Instances", [](const auto& request) -> Result<cluster::ServiceInstancesResponse> {
            if (request.choose() == "x")
                return make_error(Code::InvalidArgument, "choose \"x\": a number is expected");
            cluster::ServiceInstancesResponse response;
            response.mutable_meta()->set_index(7);
            response.add_services()->set_id(fmt::format("{}|{}|{}|{}", request.service_name(),
                                                        request.job_id(), request.alloc_id(),
                                                        request.choose()));
            return response;
        });
    cluster_.on<cluster::ServiceDeleteRequest, cluster::WriteMeta>(
        "Service.Delete", [](const auto& request) -> Result<cluster::WriteMeta> {
            if (request.service_name() == "web" && request.id() == "a/b") return cluster::WriteMeta();
            return make_error(Code::NotFound, "service registration not found");
        });
    start();
    EXPECT_HAS(get("/v1/service/web?choose=1%7Ckey"), "\"ID\":\"web|||1|key\"");
    EXPECT_HAS(get("/v1/job/a/b/services"), "\"ID\":\"|a/b||\"");
    EXPECT_HAS(get("/v1/allocation/1720edfb/services"), "X-Nomad-Index: 7\r\n");
    EXPECT_HAS(get("/v1/service/web?choose=x"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask("DELETE /v1/service/web/a%2Fb HTTP/1.1\r\nConnection: close\r\n\r\n"), "HTTP/1.1 200 ");
    EXPECT_HAS(ask("DELETE /v1/service/web/c HTTP/1.1\r\nConnection: close\r\n\r\n"), "HTTP/1.1 404 ");
}

TEST_F(HttpServerTest, WhatIsRefusedSaysWhy) {
    start();
    auto put = [&](std::string_view path, std::string_view body) {
        return ask(fmt::format("PUT {} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{}", path,
                               body.size(), body));
    };
    for (std::string_view path : {"/v1/recommendations", "/v1/operator/utilization"}) {
        EXPECT_HAS(get(path), "HTTP/1.1 501 ");
        EXPECT_HAS(put(path, "{}"), "\r\n\r\nNomad Enterprise only endpoint");
    }
    const auto other = put("/v1/namespace/dev", R"({"Name":"prod"})");
    EXPECT_HAS(other, "HTTP/1.1 400 ");
    EXPECT_HAS(other, "the name \"prod\" does not match \"dev\" in the request path");
    const auto answer = put("/v1/jobs/parse", R"({"JobHCL":"job {"})");
    EXPECT_HAS(answer, "HTTP/1.1 400 ");
    EXPECT_HAS(answer, "\r\n\r\nFailed to parse job: input.hcl:1");
}

TEST_F(HttpServerTest, AnotherServersFiguresAreNotThisAgents) {
    cluster_.on<cluster::StatusRequest, cluster::StatsResponse>(
        "Cluster.Stats", [](const auto&) -> Result<cluster::StatsResponse> {
            cluster::StatsResponse response;
            (*(*response.mutable_sections())["raft"].mutable_values())["term"] = "7";
            return response;
        });
    cluster_.on<cluster::StatusRequest, model::ServerMembers>(
        "Cluster.Members", [](const auto&) -> Result<model::ServerMembers> {
            model::ServerMembers response;
            response.set_server_name("one");
            response.add_members()->set_name("one.global");
            return response;
        });
    node_.sections = {{"client", {{"known_servers", "a"}}}};
    start();
    EXPECT_HAS(get("/v1/agent/self"), R"("member":{},"stats":{"client":{"known_servers":"a"}})");
    EXPECT_HAS(get("/v1/agent/members"), R"("Name":"one.global")");

    options_.server = true;
    start();
    EXPECT_HAS(get("/v1/agent/self"), R"("stats":{"client":{"known_servers":"a"},"raft":{"term":"7"}})");
    cluster_.on<cluster::FindServerRequest, cluster::FindServerResponse>(
        "Cluster.FindServer", [](const auto&) -> Result<cluster::FindServerResponse> {
            return cluster::FindServerResponse();  // an older server advertises no HTTP address
        });
    EXPECT_HAS(get("/v1/agent/monitor?server_id=two"), "No path to server");
    EXPECT_HAS(get("/v1/agent/monitor?server_id=one&node_id=x"), "HTTP/1.1 400 ");
}

TEST_F(HttpServerTest, MetricsAreJsonOrText) {
    cluster_.on<cluster::MetricsRequest, cluster::MetricsResponse>(
        "Cluster.Metrics", [](const auto& request) -> Result<cluster::MetricsResponse> {
            cluster::MetricsResponse response;
            for (std::string_view job : {"a", "b\"c\\"}) {
                auto& gauge = *response.add_gauges();
                gauge.set_name("nomad.job_summary.running");
                gauge.set_value(request.server() ? 1.5 : 3);
                (*gauge.mutable_labels())["job"] = std::string(job);
            }
            return response;
        });
    start();
    EXPECT_HAS(get("/v1/metrics?format=prometheus"), "HTTP/1.1 415 ");
    const auto json = get("/v1/metrics");
    EXPECT_HAS(json, R"("Name":"nomad.nomad.job_summary.running","Value":3})");
    EXPECT_HAS(json, R"("Name":"nomad.nomad.agent.http.requests","Value":2})");
    EXPECT_HAS(cluster_.last(), node_.id);

    options_.prometheus_metrics = true;
    options_.server = true;
    start();
    const auto text = get("/v1/metrics?format=prometheus");
    EXPECT_HAS(text, "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n");
    EXPECT_EQ(count_of(text, "# TYPE nomad_nomad_job_summary_running gauge\n"), 1u) << text;
    EXPECT_HAS(text, R"(",job="a"} 1.5)");
    EXPECT_HAS(text, R"(",job="b\"c\\"} 1.5)");
}

TEST_F(HttpServerTest, VersionsAreComparedWithTheOneNamed) {
    cluster_.on<cluster::JobVersionsRequest, cluster::JobVersionsResponse>(
        "Job.Versions", [](const auto& request) -> Result<cluster::JobVersionsResponse> {
            EXPECT_TRUE(request.diffs());
            if (request.diff_version() == 9 || request.diff_tag() == "x")
                return make_error(Code::OutOfRange, "the job has no such version");
            cluster::JobVersionsResponse response;
            if (request.has_diff_version()) response.add_versions()->set_id("web");
            return response;
        });
    start();
    EXPECT_HAS(get("/v1/job/web/versions?diffs=true&diff_version=0"), "HTTP/1.1 200 ");
    EXPECT_HAS(get("/v1/job/web/versions?diffs=true&diff_version=9"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/job/web/versions?diffs=true&diff_version=x"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/job/web/versions?diffs=true&diff_tag=x"), "HTTP/1.1 400 ");
}

}  // namespace
}  // namespace drover::api
