// SPDX-License-Identifier: Apache-2.0
// Bodies that come piece by piece: logs, files, the agent's own log.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <thread>

#include "api/client/client.h"
#include "api/server/http_server.h"
#include "api/testing/http_fixture.h"
#include "base/clock.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/log.h"
#include "tests/support/eventually.h"

namespace drover::api {
namespace {

using testing::HttpServerTest;
using testing::Wire;

TEST_F(HttpServerTest, LogsAreFramesOrPlainText) {
    node_.log_pieces = {"hello ", "world\n"};
    start();
    auto path = "/v1/client/fs/logs/" + node_.alloc;
    auto frames = get(path + "?task=server&type=stdout");
    EXPECT_HAS(frames, "Transfer-Encoding: chunked");
    EXPECT_HAS(frames, R"({"Data":"aGVsbG8g","File":"alloc/logs/web.stdout.0","Offset":6})");
    auto plain = get(path + "?task=server&type=stdout&plain=true");
    EXPECT_HAS(plain, "hello ");
    EXPECT_HAS(plain, "world\n");
    EXPECT_HAS(get(path + "?task=nosuch&type=stdout"), "unknown task name \"nosuch\"");
    EXPECT_HAS(get(path + "?task=server&type=both"), "HTTP/1.1 400 ");
    EXPECT_HAS(get(path + "?type=stdout"), "must provide task name");
    const auto old = ask(fmt::format("GET {}?task=server&type=stdout&plain=true HTTP/1.0\r\n\r\n", path));
    EXPECT_HAS(old, "\r\n\r\nhello world\n");
    EXPECT_EQ(old.find("Content-Length"), std::string::npos) << "who believes it sees nothing";
}

TEST_F(HttpServerTest, AFollowerThatLeavesEndsItsStream) {
    start();
    Wire wire(server_->port());
    wire.send(fmt::format("GET /v1/client/fs/logs/{}?task=server&type=stdout&follow=true HTTP/1.1\r\n\r\n",
                          node_.alloc));
    EXPECT_HAS(wire.receive("{}"), "200 OK");
    wire.close();
    EXPECT_TRUE(test_support::eventually([&] { return node_.stream_ended.load(); }));
}

// More than there are threads for anything.
TEST_F(HttpServerTest, FollowersKeepNobodyFromTheServer) {
    HttpLimits limits;
    limits.connections_per_client_max = 0;
    start(limits);
    const auto path = "/v1/client/fs/logs/" + node_.alloc + "?task=server&type=stdout";
    std::vector<std::unique_ptr<Wire>> followers;
    while (followers.size() < 300) {
        followers.push_back(std::make_unique<Wire>(server_->port()));
        followers.back()->send(fmt::format("GET {}&follow=true HTTP/1.1\r\n\r\n", path));
    }
    for (auto& follower : followers) EXPECT_HAS(follower->receive("{}"), "200 OK");
    EXPECT_HAS(get(path), "200 OK");
    EXPECT_HAS(get("/v1/client/stats"), "200 OK");
}

TEST_F(HttpServerTest, EventsAreLinesUntilTheFollowerIsTooSlow) {
    cluster_.on<cluster::EventListRequest, cluster::EventListResponse>(
        "Event.List", [](const auto& request) -> Result<cluster::EventListResponse> {
            if (request.topics(0) == "Jobs")
                return make_error(Code::InvalidArgument, "topic \"Jobs\": no such");
            cluster::EventListResponse response;
            const auto after = request.query().min_index();
            EXPECT_EQ(request.resume(), after != 11) << "only the first question";
            response.mutable_meta()->set_index(after + 1);
            if (after == 13) return make_error(Code::OutOfRange, "client should resubscribe");
            auto& entry = *response.add_entries();
            entry.set_index(after + 1);
            auto& event = *entry.add_events();
            event.set_topic("Job");
            event.set_type("JobRegistered");
            event.set_index(after + 1);
            event.mutable_payload()->mutable_job()->set_id("web");
            return response;
        });
    start();
    const auto stream = get("/v1/event/stream?index=12&topic=Job:web&topic=Node");
    EXPECT_HAS(cluster_.last(), "topics: \"Job:web\" topics: \"Node\"");
    const auto begin = stream.find("{}\n");
    ASSERT_NE(begin, std::string::npos) << stream;
    EXPECT_HAS(stream, "Content-Type: application/json\r\n");
    EXPECT_HAS(stream.substr(begin),
               R"({"Events":[{"FilterKeys":null,"Index":12,"Key":"","Namespace":"","Payload":{"Job":{)");
    EXPECT_HAS(stream.substr(begin), R"("Topic":"Job","Type":"JobRegistered"}],"Index":12}
)");
    EXPECT_HAS(stream, "\"Index\":13}\n");
    EXPECT_HAS(stream, "client should resubscribe\n\r\n0\r\n") << "a whole body";
    EXPECT_HAS(get("/v1/event/stream?topic=Jobs"), "HTTP/1.1 400 ");
}

// More than there are threads for anything.
TEST_F(HttpServerTest, FollowersOfEventsWaitInTheClusterAndLeave) {
    cluster_.on<cluster::EventListRequest, cluster::EventListResponse>(
        "Event.List", [this](const auto&) -> Result<cluster::EventListResponse> {
            cluster_.hold("Event.List");
            return cluster::EventListResponse();
        });
    HttpLimits limits;
    limits.connections_per_client_max = 0;
    start(limits);
    std::vector<std::unique_ptr<Wire>> followers;
    followers.push_back(std::make_unique<Wire>(server_->port()));
    followers.back()->send("GET /v1/event/stream HTTP/1.1\r\n\r\n");
    EXPECT_HAS(followers.back()->receive("{}"), "200 OK");
    EXPECT_TRUE(cluster_.wait_for_calls(2));
    while (followers.size() < 300) {
        followers.push_back(std::make_unique<Wire>(server_->port()));
        followers.back()->send("GET /v1/event/stream HTTP/1.1\r\n\r\n");
    }
    EXPECT_TRUE(cluster_.wait_for_calls(301));
    EXPECT_HAS(get("/v1/jobs"), "200 OK");
    followers.clear();
    EXPECT_TRUE(cluster_.wait_for_cancels(300));
}

TEST_F(HttpServerTest, FilesAreSentWholeOrInPart) {
    char name[] = "/tmp/drover-api-test-XXXXXX";
    UniqueFd fd(::mkstemp(name));
    std::string content;
    for (int i = 0; i < 50'000; ++i) content += fmt::format("{}\n", i);
    ASSERT_TRUE(write_all(fd.get(), content));
    node_.file_path = name;
    start();
    auto client = Client::create({.address = "http://" + server_->addresses()[0]});
    auto whole = client->get("/v1/client/fs/cat/" + node_.alloc, {{"path", "x"}});
    ASSERT_TRUE(whole) << whole.error().message();
    EXPECT_EQ(whole->body, content);
    auto part =
        client->get("/v1/client/fs/readat/" + node_.alloc, {{"path", "x"}, {"offset", "10"}, {"limit", "7"}});
    EXPECT_EQ(part->body, content.substr(10, 7));
    auto rest =
        client->get("/v1/client/fs/readat/" + node_.alloc, {{"path", "x"}, {"offset", "9"}, {"limit", "-1"}});
    ASSERT_TRUE(rest) << rest.error().message();
    EXPECT_EQ(rest->body, content.substr(9));
    EXPECT_EQ(client->get("/v1/client/fs/readat/" + node_.alloc, {{"path", "x"}}).error().code(),
              Code::InvalidArgument);
    EXPECT_EQ(client->get("/v1/client/fs/cat/" + node_.alloc).error().message(),
              "Unexpected response code: 400 (must provide a file name)");
    ::unlink(name);
}

TEST_F(HttpServerTest, MonitorSendsLogLines) {
    start();
    log::configure({.level = log::Level::Off});
    Wire wire(server_->port());
    wire.send("GET /v1/agent/monitor?log_level=debug&plain=true HTTP/1.1\r\n\r\n");
    wire.receive("\r\n\r\n");
    // The tap is set just after the head is sent: lines go on until one has come.
    std::atomic<bool> over = false;
    std::thread writer([&] {
        for (; !over; ::usleep(10'000)) log::info("test", "a line of the log");
    });
    EXPECT_HAS(wire.receive("a line of the log"), "[INFO]  test: a line of the log\n");
    Wire json(server_->port());
    json.send("GET /v1/agent/monitor?log_json=true&plain=true HTTP/1.1\r\n\r\n");
    EXPECT_HAS(json.receive("\"@timestamp\""),
               R"({"@level":"info","@message":"a line of the log","@module":"test","@timestamp":")");
    over = true;
    writer.join();
    EXPECT_HAS(get("/v1/agent/monitor?log_level=loud"), "Unknown log level");
}

// `alloc logs ... | less`.
TEST_F(HttpServerTest, AReaderMayPause) {
    node_.log_pieces.assign(200, std::string(100'000, 'x'));
    HttpLimits limits;
    limits.write_timeout_ms = 100;
    start(limits);
    Wire wire(server_->port());
    wire.send(fmt::format("GET /v1/client/fs/logs/{}?task=server&type=stdout&plain=true HTTP/1.0\r\n\r\n",
                          node_.alloc));
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    const auto all = wire.receive();
    EXPECT_EQ(all.size() - all.find("\r\n\r\n") - 4, 20'000'000u);
}

// The line that is written after the client has left must not make the server forget that it has.
TEST_F(HttpServerTest, AFollowerThatLeavesBeforeTheLastLineEndsItsStream) {
    node_.log_pieces = {"line\n"};
    start();
    for (int i = 0; i < 3; ++i) {
        node_.stream_ended = false;
        Wire wire(server_->port());
        wire.send(fmt::format(
            "GET /v1/client/fs/logs/{}?task=server&type=stdout&follow=true&plain=true HTTP/1.1\r\n\r\n", node_.alloc));
        wire.stop_sending();
        EXPECT_HAS(wire.receive("line\n"), "200 OK");
        EXPECT_TRUE(test_support::eventually([&] { return node_.stream_ended.load(); }));
    }
}

}  // namespace
}  // namespace drover::api
