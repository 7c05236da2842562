// SPDX-License-Identifier: Apache-2.0
// The server from outside: bytes on a socket in, bytes out. What a hostile or broken client can send must be
// answered or cut off, and must never cost more than its limits.
#include "api/server/http_server.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <atomic>
#include <thread>

#include "api/client/client.h"
#include "api/testing/http_fixture.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "tests/support/eventually.h"

namespace drover::api {
namespace {

using testing::HttpServerTest;
using testing::Wire;

TEST_F(HttpServerTest, AnswersAListWithItsHeaders) {
    start();
    auto answer = get("/v1/jobs");
    EXPECT_HAS(answer, "HTTP/1.1 200 OK\r\n");
    EXPECT_HAS(answer, "Content-Type: application/json\r\n");
    EXPECT_HAS(answer, "X-Nomad-Index: 42\r\n");
    EXPECT_HAS(answer, "X-Nomad-Knownleader: true\r\n");
    EXPECT_HAS(answer, "X-Extra: yes\r\n");
    EXPECT_HAS(answer, "\"ID\":\"web\"");
    EXPECT_HAS(get("/v1/jobs?pretty"), "\n        \"ID\": \"web\"");
}

template <class Request, class Response>
void has_none(testing::FakeCluster& cluster, const std::string& method) {
    cluster.on<Request, Response>(method, [](const auto&) -> Result<Response> {
        Response response;
        response.mutable_meta()->set_index(77);
        return response;
    });
}

TEST_F(HttpServerTest, WhatIsMissingTellsTheIndexToWaitFrom) {
    has_none<cluster::JobGetRequest, cluster::JobGetResponse>(cluster_, "Job.Get");
    has_none<cluster::JobGetRequest, cluster::JobSummaryResponse>(cluster_, "Job.Summary");
    has_none<cluster::JobVersionsRequest, cluster::JobVersionsResponse>(cluster_, "Job.Versions");
    has_none<cluster::AllocGetRequest, cluster::AllocGetResponse>(cluster_, "Alloc.Get");
    has_none<cluster::EvalGetRequest, cluster::EvalGetResponse>(cluster_, "Eval.Get");
    has_none<cluster::DeploymentGetRequest, cluster::DeploymentGetResponse>(cluster_, "Deployment.Get");
    has_none<cluster::NodeGetRequest, cluster::NodeGetResponse>(cluster_, "Node.Get");
    start();
    for (const char* path : {"job/new", "job/new/summary", "job/new/versions", "allocation/a1", "evaluation/e1",
                             "deployment/d1", "node/n1"}) {
        const auto answer = get(fmt::format("/v1/{}", path));
        EXPECT_HAS(answer, "HTTP/1.1 404 ");
        EXPECT_HAS(answer, "X-Nomad-Index: 77\r\n");
        EXPECT_HAS(answer, " not found");
    }
}

TEST_F(HttpServerTest, PassesTheHealthOfAllocationsOn) {
    start();
    cluster_.on<cluster::DeploymentAllocHealthRequest, cluster::DeploymentUpdateResponse>(
        "Deployment.SetAllocHealth", [](const auto&) -> Result<cluster::DeploymentUpdateResponse> {
            cluster::DeploymentUpdateResponse response;
            response.mutable_meta()->set_index(9);
            response.set_eval_id("e1");
            return response;
        });
    auto put = [&](std::string_view body) {
        return ask(fmt::format("PUT /v1/deployment/allocation-health/d1 HTTP/1.1\r\nConnection: close\r\n"
                               "Content-Length: {}\r\n\r\n{}",
                               body.size(), body));
    };
    EXPECT_HAS(put(R"({"DeploymentID":"d2"})"), "Deployment ID does not match");
    auto answer = put(R"({"DeploymentID":"d1","HealthyAllocationIDs":["a1"],"UnhealthyAllocationIDs":["a2"]})");
    EXPECT_HAS(answer, "\"EvalID\":\"e1\"");
    EXPECT_HAS(answer, "\"Index\":9");
    EXPECT_HAS(cluster_.last(), "healthy: \"a1\"");
    EXPECT_HAS(cluster_.last(), "unhealthy: \"a2\"");
}

TEST_F(HttpServerTest, ErrorsArePlainTextWithTheRightCode) {
    start();
    EXPECT_HAS(get("/v1/nosuch"), "HTTP/1.1 404 ");
    EXPECT_HAS(ask("DELETE /v1/jobs HTTP/1.1\r\nConnection: close\r\n\r\n"), "405 Method Not Allowed");
    EXPECT_HAS(get("/v1/jobs?index=x"), "Invalid index");
    EXPECT_HAS(get("/v1/jobs?wait=x"), "Invalid wait time");
    EXPECT_HAS(get("/v1/jobs?stale=zz"), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/job/%zz"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask("PUT /v1/jobs HTTP/1.1\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"),
               "Request body is empty");
    EXPECT_HAS(ask("POST /v1/jobs HTTP/1.1\r\nConnection: close\r\nContent-Length: 9\r\n\r\n{\"Job\":7}"),
               "HTTP/1.1 400 ");
    cluster_.on<cluster::JobGetRequest, cluster::JobGetResponse>(
        "Job.Get", [](const auto&) -> Result<cluster::JobGetResponse> {
            return make_error(Code::NotFound, "job not found");
        });
    auto answer = get("/v1/job/a/b");
    EXPECT_HAS(answer, "HTTP/1.1 404 ");
    EXPECT_HAS(answer, "text/plain; charset=utf-8");
    EXPECT_HAS(answer, "\r\n\r\njob not found");
    EXPECT_HAS(cluster_.last(), "job_id: \"a/b\"");
}

TEST_F(HttpServerTest, MalformedRequestsAreRefused) {
    start();
    EXPECT_HAS(ask("GARBAGE\r\n\r\n"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask("GET /v1/jobs HTTP/9.9\r\n\r\n"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask("GET /v1/jobs HTTP/1.1\r\nContent-Length: x\r\n\r\n"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask("PUT /v1/jobs HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"), "HTTP/1.1 400 ");
    EXPECT_HAS(ask(std::string("\0\x01\x02\xff\r\n\r\n", 8)), "HTTP/1.1 400 ");
    EXPECT_HAS(get("/v1/jobs"), "HTTP/1.1 200 ");  // and it goes on
}

TEST_F(HttpServerTest, PagesOfOtherSitesChangeNothing) {
    start();
    for (const char* origin : {"http://evil.example", "null"})
        EXPECT_HAS(ask(fmt::format("POST /v1/jobs HTTP/1.1\r\nHost: a:1\r\nOrigin: {}\r\nConnection: close\r\n"
                                   "Content-Length: 2\r\n\r\n{{}}",
                                   origin)),
                   "HTTP/1.1 403 ");
    // What a GET changes, an image could.
    for (const char* header : {"Origin: http://evil.example", "Sec-Fetch-Site: cross-site"})
        EXPECT_HAS(
            ask(fmt::format("GET /v1/client/gc HTTP/1.1\r\nHost: a:1\r\n{}\r\nConnection: close\r\n\r\n", header)),
            "HTTP/1.1 403");
    EXPECT_HAS(ask("GET /v1/jobs HTTP/1.1\r\nHost: a:1\r\nOrigin: http://evil.example\r\nConnection: close\r\n\r\n"),
               "HTTP/1.1 200 ");
    EXPECT_HAS(ask("POST /v1/jobs HTTP/1.1\r\nHost: a:1\r\nOrigin: http://a:1\r\nConnection: close\r\n"
                   "Content-Length: 2\r\n\r\n{}"),
               "HTTP/1.1 400 ");
}

TEST_F(HttpServerTest, OversizeHeadsAndBodiesAreRefused) {
    HttpLimits limits;
    limits.body_bytes_max = 1000;
    start(limits);
    EXPECT_HAS(
        ask("GET /v1/jobs HTTP/1.1\r\nX-Long: " + std::string(kHeaderBytesMax + 100, 'a') + "\r\n\r\n"),
        "HTTP/1.1 431 ");
    EXPECT_HAS(ask("PUT /v1/jobs HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"), "HTTP/1.1 413 ");
    EXPECT_HAS(ask("PUT /v1/jobs HTTP/1.1\r\nContent-Length: 1001\r\n\r\n" + std::string(1001, 'x')),
               "HTTP/1.1 413 ");
    std::string chunks;
    for (int i = 0; i < 20; ++i) chunks += "64\r\n" + std::string(100, 'y') + "\r\n";
    EXPECT_HAS(ask("PUT /v1/jobs HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks + "0\r\n\r\n"),
               "HTTP/1.1 413 ");
}

TEST_F(HttpServerTest, SlowClientsAreCutOff) {
    // A client that stalls first, under the shortest default timeout, must outlast those below.
    start();
    const auto with_defaults = std::move(server_);
    Wire control(with_defaults->port());
    control.send("GET /v1/jobs HTT");

    HttpLimits limits;
    limits.header_timeout_ms = 1000;
    limits.body_timeout_ms = 1000;
    start(limits);
    EXPECT_EQ(ask("GET /v1/jobs HTT"), "");
    EXPECT_EQ(ask("PUT /v1/jobs HTTP/1.1\r\nContent-Length: 100\r\n\r\nabc"), "");
    EXPECT_EQ(ask("PUT /v1/jobs HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 100\r\n\r\nabc"),
              "HTTP/1.1 100 Continue\r\n\r\n");
    start({.idle_timeout_ms = 300});  // separately, or it could expire before the requests above are sent
    EXPECT_EQ(ask(""), "");
    control.send("P/1.0\r\n\r\n");
    const auto response = control.receive();
    EXPECT_HAS(response, "200 OK");
}

// The whole answer takes longer than a client may take over one piece of it.
TEST_F(HttpServerTest, SlowReadersGetEverything) {
    node_.plugins = "[" + std::string(24 << 20, ' ') + "]";
    HttpLimits limits;
    limits.write_timeout_ms = 3000;
    start(limits);
    Wire wire(server_->port());
    const int window = 64 << 10;
    ::setsockopt(wire.fd(), SOL_SOCKET, SO_RCVBUF, &window, sizeof window);
    wire.send("GET /v1/plugins HTTP/1.1\r\nConnection: close\r\n\r\n");
    const auto since = mono_now();
    std::string piece(256 << 10, 0);
    size_t got = 0;
    for (ssize_t count = 1; count > 0; got += static_cast<size_t>(std::max<ssize_t>(count, 0))) {
        count = ::recv(wire.fd(), piece.data(), piece.size(), MSG_WAITALL);
        ::usleep(40'000);
    }
    EXPECT_GT(got, node_.plugins.size());
    EXPECT_GT(mono_now() - since, 3500 * kMillisecond);
}

// The kernel's own word: a socket whose timer is armed while nothing is under way is kept alive.
TEST_F(HttpServerTest, VanishedClientsAreLookedFor) {
    start();
    Wire wire(server_->port());
    wire.send("GET /v1/regions HTTP/1.1\r\n\r\n");
    wire.receive("global\"]");
    const auto local = fmt::format(" 0100007F:{:04X} 0100007F:", server_->port());
    const auto kept_alive = [&] {
        return std::ranges::count_if(split(read_file("/proc/net/tcp").value_or(""), '\n'),
                                     [&](const auto& line) {
                                         return line.find(local) != std::string::npos &&
                                                line.find(" 01 00000000:00000000 02:") != std::string::npos;
                                     });
    };
    EXPECT_TRUE(test_support::eventually(kept_alive, 1));  // once the response is acknowledged
}

TEST_F(HttpServerTest, KeepsAliveAndTakesPipelinedRequests) {
    start();
    Wire wire(server_->port());
    wire.send("GET /v1/jobs HTTP/1.1\r\n\r\nGET /v1/regions HTTP/1.1\r\n\r\n");
    auto answer = wire.receive("[\"global\"]");
    EXPECT_HAS(answer, "\"ID\":\"web\"");
    wire.send("GET /v1/regions HTTP/1.1\r\nConnection: close\r\n\r\n");
    EXPECT_HAS(wire.receive(), "Connection: close");
}

TEST_F(HttpServerTest, ContinuesWhenAsked) {
    start();
    Wire wire(server_->port());
    wire.send(
        "PUT /v1/jobs HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\nConnection: close\r\n\r\n");
    EXPECT_HAS(wire.receive("\r\n\r\n"), "HTTP/1.1 100 Continue");
    wire.send("{}");
    EXPECT_HAS(wire.receive(), "Job must be specified");
}

TEST_F(HttpServerTest, CompressesWhenTheClientTakesIt) {
    cluster_.on<cluster::ListRequest, cluster::JobListResponse>(
        "Job.List", [](const auto&) -> Result<cluster::JobListResponse> {
            cluster::JobListResponse response;
            for (int i = 0; i < 100; ++i) response.add_jobs()->set_id("web");
            return response;
        });
    start();
    auto small = get("/v1/jobs", "Accept-Encoding: gzip\r\n");
    EXPECT_HAS(small, "Content-Encoding: gzip\r\n");
    EXPECT_LT(small.size(), get("/v1/jobs").size() / 4);
}

TEST_F(HttpServerTest, QueryParametersReachTheCluster) {
    start();
    get("/v1/jobs?index=7&wait=10h&prefix=w&namespace=*&per_page=3&next_token=t&filter=a&stale=&reverse=true",
        "X-Nomad-Token: s3\r\n");
    auto asked = cluster_.last();
    for (std::string_view part :
         {"min_index: 7", "max_wait_ns: 300000000000", "prefix: \"w\"", "namespace: \"*\"", "per_page: 3",
          "next_token: \"t\"", "filter: \"a\"", "allow_stale: true", "reverse: true", "auth_token: \"s3\""})
        EXPECT_HAS(asked, part);
    get("/v1/jobs", "Authorization: Bearer s4\r\n");
    EXPECT_HAS(cluster_.last(), "auth_token: \"s4\"");
    get("/v1/jobs?consistent");
    EXPECT_HAS(cluster_.last(), "consistent: true");
    EXPECT_HAS(get("/v1/jobs?consistent&stale"), "HTTP/1.1 400 ");
}

TEST_F(HttpServerTest, AClientThatLeavesCancelsWhatItAskedFor) {
    cluster_.hold("Job.List");
    start();
    Wire wire(server_->port());
    wire.send("GET /v1/jobs?index=42 HTTP/1.1\r\n\r\n");
    ASSERT_TRUE(cluster_.wait_for_calls(1));
    wire.close();
    EXPECT_TRUE(cluster_.wait_for_cancels(1));
}

TEST_F(HttpServerTest, AnAnswerHasItsIndexOnce) {
    cluster_.on<cluster::JobDeregisterRequest, cluster::JobDeregisterResponse>(
        "Job.Deregister", [](const auto&) -> Result<cluster::JobDeregisterResponse> {
            cluster::JobDeregisterResponse response;
            response.mutable_meta()->set_index(7);
            return response;
        });
    start();
    const auto answer = ask("DELETE /v1/job/web HTTP/1.1\r\nConnection: close\r\n\r\n");
    EXPECT_HAS(answer, "\"Index\":7");
    EXPECT_EQ(answer.find("\"Index\":"), answer.rfind("\"Index\":")) << answer;
}

// As `printf ... | socat - tcp:...` does.
TEST_F(HttpServerTest, AClientThatIsDoneSendingIsAnswered) {
    start();
    for (int i = 0; i < 50; ++i) {
        Wire wire(server_->port());
        wire.send("GET /v1/jobs HTTP/1.0\r\n\r\n");
        wire.stop_sending();
        EXPECT_HAS(wire.receive(), "\"ID\":\"web\"");
    }
}

TEST_F(HttpServerTest, StopEndsBlockingQueriesAndStreams) {
    cluster_.hold("Job.List");
    start();
    Wire blocked(server_->port());
    blocked.send("GET /v1/jobs?index=42 HTTP/1.1\r\n\r\n");
    ASSERT_TRUE(cluster_.wait_for_calls(1));
    Wire stream(server_->port());
    stream.send(fmt::format("GET /v1/client/fs/logs/{}?task=server&type=stdout&follow=true HTTP/1.1\r\n\r\n",
                            node_.alloc));
    stream.receive("\r\n\r\n");
    std::string errors;  // stop() logs one if a request outlasts its grace period
    const int tap = log::add_tap(log::Level::Error, [&](std::string_view line) { errors += line; });
    server_->stop();
    log::remove_tap(tap);
    EXPECT_EQ(errors.find("still running after cancellation"), std::string::npos) << errors;
    EXPECT_TRUE(cluster_.wait_for_cancels(1));
    EXPECT_TRUE(node_.stream_ended);
    const auto last_word = blocked.receive();
    EXPECT_HAS(last_word, "HTTP/1.1 503 ");
    EXPECT_TRUE(last_word.ends_with("\r\n\r\nthe agent is shutting down")) << last_word;
}

TEST_F(HttpServerTest, StopsWhileClientsArrive) {
    for (int round = 0; round < 5; ++round) {
        start();
        std::atomic<int> arrived{0};
        std::thread clients([&arrived, port = server_->port()] {
            sockaddr_in address{};
            address.sin_family = AF_INET;
            address.sin_port = htons(port);
            address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
            while (true) {  // until there is no server any more
                UniqueFd fd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
                if (::connect(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) return;
                ++arrived;
            }
        });
        EXPECT_TRUE(test_support::eventually([&] { return arrived >= 20; }));
        server_.reset();
        clients.join();
    }
}

TEST_F(HttpServerTest, ConnectionsPerClientAreLimited) {
    HttpLimits limits;
    limits.connections_per_client_max = 2;
    start(limits);
    Wire a(server_->port());
    Wire b(server_->port());
    a.send("GET /v1/regions HTTP/1.1\r\n\r\n");
    b.send("GET /v1/regions HTTP/1.1\r\n\r\n");
    EXPECT_HAS(a.receive("global\"]"), "200 OK");
    EXPECT_HAS(b.receive("global\"]"), "200 OK");
    Wire c(server_->port());
    const std::string refused = c.receive();
    EXPECT_HAS(refused, "HTTP/1.1 429 Too Many Requests");
    EXPECT_HAS(refused, "\r\n\r\n127.0.0.1 has reached limits.http_max_conns_per_client (2 open)");
    a.close();
    // The place is free again as soon as the server has noticed.
    std::string answer;
    for (auto deadline = mono_now() + 60 * kSecond;
         mono_now() < deadline && answer.find("200 OK") == std::string::npos;)
        answer = get("/v1/regions");
    EXPECT_HAS(answer, "200 OK");
}

TEST_F(HttpServerTest, ConnectionsOfAllClientsAreLimited) {
    HttpLimits limits;
    limits.connections_max = 1;
    start(limits);
    Wire a(server_->port());
    a.send("GET /v1/regions HTTP/1.1\r\n\r\n");
    EXPECT_HAS(a.receive("global\"]"), "200 OK");
    EXPECT_HAS(Wire(server_->port()).receive(),
               "\r\n\r\nthis agent has reached its connection limit (1 open)");
}

TEST_F(HttpServerTest, ZeroConnectionsPerClientIsNoLimit) {
    HttpLimits limits;
    limits.connections_per_client_max = 0;
    start(limits);
    EXPECT_HAS(get("/v1/regions"), "200 OK");
}

TEST_F(HttpServerTest, ListensOnAPrivateUnixSocket) {
    auto path = fmt::format("/tmp/drover-api-test-{}.sock", ::getpid());
    HttpOptions options;
    options.bind = {"unix://" + path};
    options.cluster = &cluster_;
    auto server = HttpServer::start(options);
    ASSERT_TRUE(server) << server.error().message();
    struct stat info {};
    ASSERT_EQ(::stat(path.c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 0777, 0600u);
    auto client = Client::create({.address = "unix://" + path});
    EXPECT_TRUE(client->get("/v1/jobs"));
    EXPECT_EQ(HttpServer::start(options).error().code(), Code::AlreadyExists);  // it is alive: not taken over
    (*server)->stop();
    EXPECT_FALSE(path_exists(path));
    auto refused = client->get("/v1/jobs");
    EXPECT_EQ(refused.error().message(),
              fmt::format("Get \"unix://{}/v1/jobs\": dial unix {}: connect: no such file or directory", path,
                          path));
}

TEST_F(HttpServerTest, ABusyPortIsNamed) {
    start();
    HttpOptions options;
    options.bind = {server_->addresses()[0]};
    options.cluster = &cluster_;
    auto second = HttpServer::start(std::move(options));
    ASSERT_FALSE(second);
    EXPECT_EQ(second.error().code(), Code::AlreadyExists);
    EXPECT_HAS(second.error().message(), server_->addresses()[0]);
}

TEST(Client, AddressesThatAreNone) {
    auto text = [](std::string address) {
        return Client::create({.address = std::move(address)}).error().message();
    };
    EXPECT_EQ(text("127.0.0.1:4646"),
              "invalid address '127.0.0.1:4646': parse \"127.0.0.1:4646\": first path segment in URL cannot "
              "contain colon");
    EXPECT_HAS(text("ftp://x"), "unsupported scheme");
    EXPECT_HAS(text("http://:80"), "host is missing");
    EXPECT_HAS(text("http://x:99999"), "invalid port");
    EXPECT_HAS(text("localhost"), "expected a URL such as");
}

TEST(Client, RefusedConnectionsReadAsInGo) {
    auto client = Client::create({.address = "http://127.0.0.1:1"});
    EXPECT_EQ(client->get("/v1/jobs").error().message(),
              "Get \"http://127.0.0.1:1/v1/jobs\": dial tcp 127.0.0.1:1: connect: connection refused");
}

}  // namespace
}  // namespace drover::api
